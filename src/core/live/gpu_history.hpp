// Keeps the last minute's readings of the GPUs that this node's workers use. It says how busy a rank's GPU was, and
// which GPUs are throttled.
//
// run::PaceWatch owns this class, which does no I/O, and gives it a reading every 5 s.
#pragma once

#include <deque>
#include <map>
#include <optional>
#include <string>
#include <vector>

#include "core/agent/hardware_judge.hpp"
#include "wire/finding.hpp"

namespace ddl::core {

class GpuHistory {
public:
    // Adds a reading, and returns the findings about throttled GPUs that begin, change or end with it.
    [[nodiscard]] std::vector<wire::FindingNote> add(const std::vector<GpuLoad>& reading, const std::string& node);
    // Returns the mean utilisation of the rank's busiest GPU, if the driver has reported any.
    [[nodiscard]] std::optional<int> busy_percent(int local_rank) const;

private:
    struct Gpu {
        std::deque<GpuLoad> loads{};
        std::string reported_reason{};
    };

    std::map<int, Gpu> gpus_;  // The key is the GPU's index.
};

}  // namespace ddl::core
