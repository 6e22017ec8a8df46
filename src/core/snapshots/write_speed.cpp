#include "core/snapshots/write_speed.hpp"

#include <algorithm>

#include "base/concat.hpp"
#include "base/text.hpp"

namespace ddl::core {
namespace {

std::string whole_seconds_text(Duration time) {
    return std::to_string(std::chrono::ceil<std::chrono::seconds>(time).count());
}

}  // namespace

void WriteSpeed::measure(std::uint64_t bytes, Duration elapsed) {
    if (bytes > 0) {
        seconds_per_byte_ = seconds(elapsed) / static_cast<double>(bytes);
    }
}

std::optional<Duration> WriteSpeed::time_for(std::uint64_t bytes) const {
    constexpr double kLongestSeconds = 1e8;  // This cap keeps the result from overflowing.
    if (!seconds_per_byte_) {
        return std::nullopt;
    }
    const std::chrono::duration<double> time(
        std::min(*seconds_per_byte_ * static_cast<double>(bytes), kLongestSeconds));
    return std::chrono::round<std::chrono::milliseconds>(time);
}

bool WriteSpeed::surely_fits(std::uint64_t bytes, Duration time) const {
    const std::optional<Duration> needed = time_for(bytes);
    return needed && *needed * 3 / 2 <= time;
}

// The warning recommends twice the write time, because one write may be under way when the notice arrives, and the last
// snapshot needs another.
std::string short_notice_warning(const std::string& directory, Duration write_time, const StopLimits& limits) {
    const std::string advice = whole_seconds_text(2 * write_time);
    std::string remedies;
    if (write_time > limits.shutdown_timeout) {
        remedies = concat({"; SIGTERM is taken to leave ", whole_seconds_text(limits.shutdown_timeout),
                           " s: raise the scheduler's grace period (terminationGracePeriodSeconds, or Slurm's KillWait "
                           "and --signal=TERM@SECONDS), and pass --shutdown-timeout=",
                           advice});
    }
    if (limits.ends_at && limits.end_notice > Duration::zero() && write_time > limits.end_notice) {
        remedies += concat({"; the time limit is announced ", whole_seconds_text(limits.end_notice),
                            " s ahead: pass --end-notice=", advice});
    }
    if (remedies.empty()) {
        return "";
    }
    return concat({"writing a snapshot to ", printable(directory), " takes about ", whole_seconds_text(write_time),
                   " s, so a stop may lose the steps since the last periodic write", remedies});
}

}  // namespace ddl::core
