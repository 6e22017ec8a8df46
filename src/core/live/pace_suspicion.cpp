#include "core/live/pace_suspicion.hpp"

#include <algorithm>
#include <cmath>

namespace ddl::core {
namespace {

constexpr Duration kRecentSpan = std::chrono::seconds(40);
constexpr Duration kSecondCheckDelay = std::chrono::seconds(60);
constexpr Duration kRoutineInterval = std::chrono::minutes(5);
// A routine check leaves this much CPU time for a check that a change calls for.
constexpr Duration kCpuReserve = std::chrono::milliseconds(400);
// If one of two ranks makes the other wait for a fifth of the time, a tenth of their samples show a wait.
constexpr double kNotableShare = 0.04;
constexpr double kNotableSlowdown = 0.87;

struct WaitTally {
    double samples = 0;
    double waits = 0;

    [[nodiscard]] double share() const {
        return waits / std::max(samples, 1.0);
    }
};

// Two standard errors are enough, because a false suspicion costs only a short look.
bool waits_more(const WaitTally& recent, const WaitTally& earlier) {
    const double variance = std::max(earlier.share() * (1 - earlier.share()), 0.01);
    const double error = std::sqrt(variance / recent.samples + (earlier.samples > 0 ? variance / earlier.samples : 0));
    return recent.waits >= 3 && recent.share() - earlier.share() >= std::max(kNotableShare, 2 * error);
}

}  // namespace

// The first hour gets 3 s, and its last check may overdraw that by 0.4 s. A thousandth of a core would be 3.6 s.
Duration unspent_cpu_time(Duration spent, Duration age) {
    return std::chrono::milliseconds(750) + age / 1600 - spent;
}

void PaceSuspicion::add(bool begins_wait, Instant now) {
    samples_.emplace_back(now, begins_wait);
    while (now - samples_.front().first > kRoutineInterval) {
        samples_.pop_front();
    }
}

void PaceSuspicion::set_speed(std::optional<double> speed) {
    speed_ = speed;
    if (top_speed_) {
        top_speed_ = std::max(top_speed_, speed);
    }
}

void PaceSuspicion::on_check(Instant now) {
    was_for_change_ = has_changed(now);
    checked_at_ = now;
    std::erase_if(samples_, [now](const auto& sample) { return now - sample.first > kRecentSpan; });
    top_speed_ = speed_;
}

bool PaceSuspicion::has_changed(Instant now) const {
    WaitTally recent;
    WaitTally earlier;
    for (const auto& [time, begins_wait] : samples_) {
        WaitTally& tally = now - time <= kRecentSpan && time > checked_at_ ? recent : earlier;
        tally.samples += 1;
        tally.waits += begins_wait ? 1 : 0;
    }
    // Until a check has seen them, any waits and any speed count as a change.
    return (recent.samples > 0 && waits_more(recent, checked_at_ ? earlier : WaitTally())) ||
           (speed_ && (!top_speed_ || *speed_ < kNotableSlowdown * *top_speed_));
}

// A check may miss the change that has called for it, so a second one follows if the first has found nothing.
bool PaceSuspicion::is_check_due(Duration unspent, bool has_finding, Instant now) const {
    const Duration interval = was_for_change_ && !has_finding ? kSecondCheckDelay : kRoutineInterval;
    const auto waits = static_cast<double>(std::ranges::count(samples_, true, &std::pair<Instant, bool>::second));
    const bool has_cause = has_finding || waits > kNotableShare * static_cast<double>(samples_.size()) || speed_;
    const bool is_routine_due = checked_at_ && now - *checked_at_ >= interval && has_cause;
    return (has_changed(now) && unspent > Duration::zero()) || (is_routine_due && unspent > kCpuReserve);
}

}  // namespace ddl::core
