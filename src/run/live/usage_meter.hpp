// Measures the CPU, memory and GPU use of this node's workers when somebody asks.
//
// Owned by RankReports. It never waits: CPU use is the difference to an earlier request, so the first answer says
// `measuring`, and the asker asks again.
#pragma once

#include <map>
#include <optional>

#include "run/live/hardware_watch.hpp"

namespace ddl::run {

class UsageMeter {
public:
    explicit UsageMeter(HardwareWatch& gpus) : gpus_(gpus) {
    }

    [[nodiscard]] std::optional<wire::Usage> measure(pid_t worker);  // nullopt: it is gone

private:
    struct Reading {
        Instant at{};
        wire::Usage usage{};
        std::vector<pid_t> processes{};
    };

    HardwareWatch& gpus_;
    std::map<pid_t, Reading> last_;
};

}  // namespace ddl::run
