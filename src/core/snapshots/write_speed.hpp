// Measures how fast this node writes its parts of a snapshot, and predicts whether a write fits into the time between
// the notice of a stop and the stop itself.
//
// This class is part of SnapshotKeeper, and does no I/O. It uses the speed of the latest write, finished or not.
#pragma once

#include <cstdint>
#include <optional>
#include <string>

#include "base/time.hpp"

namespace ddl::core {

// The time limits that apply when a job is stopped.
struct StopLimits {
    // The value of --shutdown-timeout, which is assumed to be the scheduler's time from SIGTERM to SIGKILL.
    Duration shutdown_timeout = std::chrono::seconds(30);
    // When the job reaches the scheduler's time limit, if it has one.
    std::optional<Instant> ends_at{};
    // The workers are asked for their last snapshot this long before `ends_at`.
    Duration end_notice{};
};

class WriteSpeed {
public:
    void measure(std::uint64_t bytes, Duration elapsed);

    // Estimates the time to write `bytes`. Returns nullopt if no write has been measured yet.
    [[nodiscard]] std::optional<Duration> time_for(std::uint64_t bytes) const;
    // Whether `bytes` can be written within `time` even if the disk becomes a third slower. Returns false if the speed
    // is unknown.
    [[nodiscard]] bool surely_fits(std::uint64_t bytes, Duration time) const;

private:
    std::optional<double> seconds_per_byte_;
};

// Returns a warning that names the settings to raise if a stop leaves less time than `write_time`. Returns "" if every
// kind of stop leaves enough time.
[[nodiscard]] std::string short_notice_warning(const std::string& directory, Duration write_time,
                                               const StopLimits& limits);

}  // namespace ddl::core
