// How long after a snapshot the next is due. Pure.
#pragma once

#include <algorithm>
#include <chrono>
#include <cstdint>
#include <optional>

namespace ddl::worker {

// One slow snapshot would be followed by a long time without any. So what it took beyond the one before is charged to
// the next intervals, a quarter of the rest each time. Beyond ten times, the process is taken to have been suspended.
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

// `stall`: of the slowest rank, as StallAccount gives it. `failures`: of snapshots, in a row.
[[nodiscard]] inline std::chrono::nanoseconds snapshot_interval(std::chrono::nanoseconds stall, double budget,
                                                                int world_size, int failures) {
    using Seconds = std::chrono::duration<double>;
    constexpr double kLongestRetry = 300;
    constexpr double kLongest = 1e6;
    const double shortest = 1 + 0.001 * world_size;  // a snapshot costs the store some requests from every rank
    const double retry = std::min(shortest * (1U << static_cast<unsigned>(std::min(failures, 16))), kLongestRetry);
    const double within_budget = std::min(Seconds(stall).count() / budget, kLongest);
    return std::chrono::duration_cast<std::chrono::nanoseconds>(Seconds(std::max({shortest, retry, within_budget})));
}

// Observing the steps after a snapshot takes about 1.4 ms. This interval keeps that below 0.1 % of the time, once a
// training has had its first ten snapshots.
[[nodiscard]] inline std::chrono::nanoseconds interval_for_checks(std::uint64_t observed_steps) {
    constexpr std::uint64_t kEarlySteps = 20;
    return std::chrono::milliseconds(observed_steps < kEarlySteps ? 0 : 2500);
}

}  // namespace ddl::worker
