// Decides when a node asks the coordinator to check the job's pace (pace_check.hpp).
//
// run::PaceWatch owns this class, which does no I/O. A check costs far more than the rare stack samples between checks,
// and healthy ranks wait too. So a check is due only if the node's ranks wait more or work less than before, or once in
// five minutes, and only while the CPU time of all samples stays within a budget.
#pragma once

#include <array>
#include <deque>
#include <optional>
#include <utility>

#include "base/time.hpp"

namespace ddl::core {

class PaceSuspicion {
public:
    // Figures that fall when a job slows down: the utilisation of the least busy GPU and the share of the time outside
    // the library's waits, both in percent, and the steps per second. An unknown figure is unset.
    using Speeds = std::array<std::optional<double>, 3>;

    // Adds a stack sample. `begins_wait` says that it shows a new wait for other ranks or for the data loader.
    void add(bool begins_wait, Instant now);
    void set_speeds(const Speeds& speeds);
    void on_check(Instant now);

    // `unspent` is the result of unspent_cpu_time(). `has_finding` says that an earlier check's finding still holds.
    [[nodiscard]] bool is_check_due(Duration unspent, bool has_finding, Instant now) const;

private:
    [[nodiscard]] bool has_changed(Instant now) const;

    std::deque<std::pair<Instant, bool>> samples_;
    std::optional<Instant> checked_at_;
    bool was_for_change_ = false;  // Whether a change on this node had called for the last check.
    Speeds speeds_;
    // The speeds at the last check, or a higher level that they have kept since. The first step rate is always news.
    std::array<double, 3> usual_speeds_{100, 100, 1e9};
};

// Returns how much of its CPU budget the watch has left, if it has spent `spent` in the job's first `age`.
[[nodiscard]] Duration unspent_cpu_time(Duration spent, Duration age);

}  // namespace ddl::core
