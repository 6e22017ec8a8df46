// Decides when a node asks the coordinator to check the job's pace (pace_check.hpp).
//
// run::PaceWatch owns this class, which does no I/O. A check costs far more than the rare stack samples between checks,
// and healthy ranks wait too. So a check is due only if the node's ranks wait more or are slower than before,
// or once in five minutes, and only while the CPU time of all samples stays within a budget.
#pragma once

#include <deque>
#include <optional>
#include <utility>

#include "base/time.hpp"

namespace ddl::core {

class PaceSuspicion {
public:
    // Adds a stack sample. `begins_wait` says that it shows the data loader, or a new wait for other ranks.
    void add(bool begins_wait, Instant now);
    // Sets a figure that is proportional to the speed of the node's ranks, such as their steps per second, if one is
    // known.
    void set_speed(std::optional<double> speed);
    void on_check(Instant now);

    // `unspent` is the result of unspent_cpu_time(). `has_finding` says that an earlier check's finding still holds.
    [[nodiscard]] bool is_check_due(Duration unspent, bool has_finding, Instant now) const;

private:
    [[nodiscard]] bool has_changed(Instant now) const;

    std::deque<std::pair<Instant, bool>> samples_;
    std::optional<Instant> checked_at_;
    bool was_for_change_ = false;  // Whether a change on this node had called for the last check.
    std::optional<double> speed_;
    std::optional<double> top_speed_;  // The highest since the last check that knew the speed.
};

// Returns how much of its CPU budget the watch has left, if it has spent `spent` in the job's first `age`.
[[nodiscard]] Duration unspent_cpu_time(Duration spent, Duration age);

}  // namespace ddl::core
