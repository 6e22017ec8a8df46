// Estimates how much the copies of snapshots slow the training by sharing its network link, and decides when a copy may
// send. This code does no I/O.
//
// The library cannot know whether the gradients use the same link as the copies. So it compares the duration of the
// steps during a copy with that of the steps after it. Pacer owns the ContentionMeter, and PacedCopy makes the pauses.
#pragma once

#include <array>
#include <chrono>
#include <cstddef>
#include <optional>

namespace ddl::state {

// Estimates the contention: the seconds that the training loses for each second in which a copy is sending, from 0 to
// 1. The estimate starts at 1. A measurement can raise it without delay, but can lower it by at most three quarters,
// because the duration of steps also varies for other reasons.
class ContentionMeter {
public:
    struct Sample {
        // The current time, on a clock that stops while a snapshot blocks the training.
        std::chrono::nanoseconds now{};
        // The total time that all copies so far have spent sending.
        std::chrono::nanoseconds link_time{};
        bool is_copying = false;
    };

    void on_step(const Sample& sample);
    // Returns whether a measurement is under way. If not, on_step() need not be called until the next snapshot begins.
    [[nodiscard]] bool wants_steps() const {
        return last_.has_value();
    }
    void on_snapshot(const Sample& sample);

    [[nodiscard]] double contention() const {
        return contention_;
    }

private:
    // The totals of the steps that have overlapped a copy since the last estimate.
    struct Disturbed {
        int steps = 0;
        std::chrono::nanoseconds length{};
        std::chrono::nanoseconds link_time{};
    };

    void estimate();

    std::optional<Sample> last_;
    Disturbed disturbed_;
    std::array<std::chrono::nanoseconds, 9> plain_steps_{};
    std::size_t plain_count_ = 0;
    double contention_ = 1;
};

// A copy sends one burst in each period.
inline constexpr std::chrono::milliseconds kBurstPeriod(200);

// Returns the fraction of the time in which a copy may send. It is chosen so that the copy slows the steps by at most
// 10%, or by at most the fraction `budget` if that is greater.
[[nodiscard]] double link_share(double contention, double budget);

// Returns how long to wait after a burst. The copy began `elapsed` ago, and has spent `link_time` sending. Bursts begin
// when `unix_time` is a multiple of kBurstPeriod, so all ranks send together and leave the link free together.
[[nodiscard]] std::chrono::nanoseconds pause_after_burst(double share, std::chrono::nanoseconds link_time,
                                                         std::chrono::nanoseconds elapsed,
                                                         std::chrono::nanoseconds unix_time);

}  // namespace ddl::state
