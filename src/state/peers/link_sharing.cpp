#include "state/peers/link_sharing.hpp"

#include <algorithm>
#include <utility>

namespace ddl::state {

void ContentionMeter::on_snapshot(const Sample& sample) {
    last_ = last_.value_or(sample);
}

void ContentionMeter::on_step(const Sample& sample) {
    if (!last_) {
        return;
    }
    const Sample before = std::exchange(*last_, sample);
    if (sample.is_copying || sample.link_time != before.link_time) {
        ++disturbed_.steps;
        disturbed_.length += sample.now - before.now;
        disturbed_.link_time += sample.link_time - before.link_time;
    } else if (disturbed_.link_time.count() > 0) {
        plain_steps_[plain_count_++] = sample.now - before.now;
    }
    if (plain_count_ == plain_steps_.size()) {
        estimate();
    }
}

// The duration of an undisturbed step is taken as the median. A mean would include a step with an evaluation or a
// checkpoint, which would make the copy look harmless.
void ContentionMeter::estimate() {
    std::ranges::sort(plain_steps_);
    const std::chrono::nanoseconds plain_step = plain_steps_[plain_steps_.size() / 2];
    const std::chrono::duration<double> lost = disturbed_.length - disturbed_.steps * plain_step;
    contention_ = std::clamp(lost / disturbed_.link_time, contention_ / 4, 1.0);
    last_.reset();
    disturbed_ = {};
    plain_count_ = 0;
}

double link_share(double contention, double budget) {
    constexpr double kMaxSlowdown = 0.1;
    const double slowdown = std::max(kMaxSlowdown, budget);
    return contention <= slowdown ? 1 : slowdown / contention;
}

std::chrono::nanoseconds pause_after_burst(double share, std::chrono::nanoseconds link_time,
                                           std::chrono::nanoseconds elapsed, std::chrono::nanoseconds unix_time) {
    if (share >= 1) {
        return {};
    }
    const auto owed = std::chrono::duration_cast<std::chrono::nanoseconds>(link_time / share) - elapsed;
    const std::chrono::nanoseconds at_least = std::max(owed, std::chrono::nanoseconds::zero());
    return at_least + kBurstPeriod - (unix_time + at_least) % kBurstPeriod;
}

}  // namespace ddl::state
