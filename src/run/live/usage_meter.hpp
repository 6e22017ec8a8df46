// Measures the CPU, memory and GPU use of this node's workers for a status request.
//
// RankReports owns this object. It never waits. CPU use is computed from the difference to an earlier reading, so the
// first answer has the flag `measuring` set, which tells the client to ask again.
#pragma once

#include <map>
#include <optional>

#include "run/live/hardware_watch.hpp"

namespace ddl::run {

class UsageMeter {
public:
    explicit UsageMeter(HardwareWatch& gpus) : gpus_(gpus) {
    }

    // Returns the usage of the worker and its descendants, or nullopt if the worker is gone.
    [[nodiscard]] std::optional<wire::Usage> measure(pid_t worker);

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
