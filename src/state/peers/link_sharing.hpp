// How copies share a link with the training: what they cost it, and when they may send. Pure.
//
// Nothing tells the library whether the gradients use the copies' link, so it compares the steps beside a copy with
// those after it. Pacer owns the ContentionMeter, and PacedCopy follows the schedule of bursts.
#pragma once

#include <array>
#include <chrono>
#include <cstddef>
#include <optional>

namespace ddl::state {

// Contention is the time that the training loses for each second in which a copy is on the link, from 0 to 1.
// It begins at 1. It rises at once, and falls by at most three quarters for each copy, since steps vary by themselves.
class ContentionMeter {
public:
    struct Sample {
        std::chrono::nanoseconds now{};        // on a clock that stands still while a snapshot stalls the training
        std::chrono::nanoseconds link_time{};  // how long all copies so far have been on the link
        bool is_copying = false;
    };

    void on_step(const Sample& sample);
    // While this is false, steps need not be reported until the next snapshot begins.
    [[nodiscard]] bool wants_steps() const {
        return last_.has_value();
    }
    void on_snapshot(const Sample& sample);

    [[nodiscard]] double contention() const {
        return contention_;
    }

private:
    // The steps that have run beside copies since the last estimate.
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

// The share of the time in which a copy may send. It slows the steps by a tenth at most, or by a greater `budget`.
[[nodiscard]] double link_share(double contention, double budget);

// How long to wait after a burst. The copy began `elapsed` ago, and has been on the link for `link_time`.
// Bursts begin at whole periods of `unix_time`. So all ranks send together, and leave the link free together.
[[nodiscard]] std::chrono::nanoseconds pause_after_burst(double share, std::chrono::nanoseconds link_time,
                                                         std::chrono::nanoseconds elapsed,
                                                         std::chrono::nanoseconds unix_time);

}  // namespace ddl::state
