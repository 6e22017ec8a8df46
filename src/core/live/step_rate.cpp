#include "core/live/step_rate.hpp"

#include <algorithm>
#include <chrono>

namespace ddl::core {

void StepRate::record(std::uint64_t step, Instant now) {
    constexpr Duration kWindow = std::chrono::seconds(15);
    if (last_ && step == last_->step) {
        return;
    }
    const Mark mark{step, now, last_ ? last_->count + 1 : 0};
    if (!last_ || step < last_->step) {
        window_start_ = next_window_start_ = mark;
    } else if (now - next_window_start_.first_seen >= kWindow) {
        window_start_ = next_window_start_;
        next_window_start_ = mark;
    }
    last_ = mark;
}

std::optional<double> StepRate::per_second(Instant now) const {
    using Seconds = std::chrono::duration<double>;
    constexpr double kShortestStandstill = 5;  // The rate is zero only after a pause of this many seconds or more.
    if (!last_ || last_->first_seen <= window_start_.first_seen) {
        return std::nullopt;
    }
    const double span = Seconds(last_->first_seen - window_start_.first_seen).count();
    const double pause = Seconds(now - last_->first_seen).count();
    const auto steps = static_cast<double>(last_->step - window_start_.step);
    // A program may report only every 100th step, for example. So compare the pause with the usual time between two
    // reports, and not with the time of one step.
    const double usual_pause = span / static_cast<double>(last_->count - window_start_.count);
    if (pause > std::max(kShortestStandstill, 3 * usual_pause)) {
        return 0;
    }
    // The rate starts to fall once the pause is 1.5 times as long as usual.
    return steps / span * std::min(1.0, 1.5 * usual_pause / std::max(pause, usual_pause));
}

}  // namespace ddl::core
