// Computes the interval from one snapshot to the next. This code does no I/O.
//
// Pacer measures what a snapshot costs the training, and calls snapshot_interval(). tests/bench/projection.py
// implements the same rule, and both implementations are tested against tests/data/snapshot_intervals.txt.
#pragma once

#include <algorithm>
#include <chrono>
#include <cstdint>
#include <optional>
#include <utility>

namespace ddl::state {

// Estimates the recurring cost of a snapshot when the user has set no stall budget. The estimate is the median of the
// last three costs. A one-time cost, such as an import, thus does not lengthen the interval. A cost in every other
// snapshot does, as when one of the two buffers is on disk.
class RecurringCost {
public:
    // Returns the median of `cost` and the two previous costs, which are both zero at the start of a round.
    std::chrono::nanoseconds add(std::chrono::nanoseconds cost) {
        const auto [least, most] = std::minmax({last_, second_last_});
        second_last_ = std::exchange(last_, cost);
        return std::clamp(cost, least, most);
    }

private:
    std::chrono::nanoseconds last_{};
    std::chrono::nanoseconds second_last_{};
};

// Accounts for stalls when the user has set a stall budget. The budget is an upper limit, so one-time stalls count too.
// The amount by which a stall exceeds the previous one becomes a debt, and each interval pays a quarter of the
// remaining debt. A stall is capped at ten times the previous one or at 1 s, whichever is more, because a longer stall
// probably means that the process was suspended.
class StallAccount {
public:
    // Records a snapshot's stall, and returns the cost from which the next interval is computed.
    std::chrono::nanoseconds add(std::chrono::nanoseconds stall) {
        constexpr int kMaxGrowth = 10;
        constexpr std::chrono::nanoseconds kAlwaysPlausible = std::chrono::seconds(1);
        const std::chrono::nanoseconds before = last_.value_or(stall);
        last_ = stall = std::min(stall, std::max(kMaxGrowth * before, kAlwaysPlausible));
        const std::chrono::nanoseconds usual = std::min(stall, before);
        debt_ += stall - usual;
        const std::chrono::nanoseconds paid = debt_ / 4;
        debt_ -= paid;
        return usual + paid;
    }

private:
    std::optional<std::chrono::nanoseconds> last_;
    std::chrono::nanoseconds debt_{};
};

struct PaceFacts {
    using Seconds = std::chrono::duration<double>;

    // The training time that one snapshot costs: its stall, the slowdown from its copy, and the check of resumes.
    Seconds cost{};
    // The fraction of the time that the user allows for snapshots. If it is 0, the rate of faults sets the interval.
    double budget = 0;
    Seconds job_age{};
    // The number of faults that the job has had so far.
    std::uint64_t faults = 0;
    int world_size = 1;
    int failures = 0;  // how many snapshots have failed in a row
};

[[nodiscard]] std::chrono::nanoseconds snapshot_interval(const PaceFacts& facts);

}  // namespace ddl::state
