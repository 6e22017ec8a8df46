// How long after a snapshot the next is due. Pure.
//
// Pacer measures what a snapshot costs the training, and asks here. tests/bench/projection.py repeats the rule, and
// tests/data/snapshot_intervals.txt holds both to the same results.
#pragma once

#include <algorithm>
#include <chrono>
#include <cstdint>
#include <optional>
#include <utility>

namespace ddl::state {

// The default pace counts only what two of the last three snapshots have cost. So an import or a first checksum puts
// off no snapshot, but a cost in every other one does, as when one of the two buffers lies on disk.
class RecurringCost {
public:
    // Returns the median of `cost` and the two before it. A round begins with two zeros.
    std::chrono::nanoseconds add(std::chrono::nanoseconds cost) {
        const auto [least, most] = std::minmax({last_, second_last_});
        second_last_ = std::exchange(last_, cost);
        return std::clamp(cost, least, most);
    }

private:
    std::chrono::nanoseconds last_{};
    std::chrono::nanoseconds second_last_{};
};

// A typed budget is an upper limit, so it also pays for a stall that does not recur. What a snapshot took beyond the
// one before is charged to the next intervals, a quarter of the rest each time. Beyond ten times, the process is taken
// to have been suspended.
class StallAccount {
public:
    // Returns what the next interval has to make up for.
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

    Seconds cost{};     // what a snapshot takes from the training: its stall, its copy and its check
    double budget = 0;  // the share of the time that the user allows; 0: the pace follows the faults
    Seconds job_age{};
    std::uint64_t faults = 0;  // how many the job has met
    int world_size = 1;
    int failures = 0;  // how many snapshots have failed in a row
};

[[nodiscard]] std::chrono::nanoseconds snapshot_interval(const PaceFacts& facts);

}  // namespace ddl::state
