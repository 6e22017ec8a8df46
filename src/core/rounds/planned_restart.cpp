#include "core/rounds/planned_restart.hpp"

#include <algorithm>
#include <utility>

namespace ddl::core {

void PlannedRestart::request(Job& job, Checkpoint& checkpoint, std::string why,
                             const std::optional<wire::Standstill>& standstill) {
    const Duration wait = job.settings.farewell_timeout - (standstill ? standstill->lasted : Duration::zero());
    limit_ = is_requested() ? job.now : job.now + std::max(wait, Duration::zero());
    why_ = std::move(why);
    expects_steps_ = !standstill;
    checkpoint.rehearse(job, *limit_);
}

void PlannedRestart::on_report(Job& job, Checkpoint& checkpoint, const wire::StepReport& report) {
    // The ranks need two steps before the snapshot and two after it, and each of these pairs may need a third step.
    constexpr int kNeededSteps = 6;
    if (expects_steps_ && !report.passed) {
        const Duration pause = std::clamp<Duration>(report.longest_pause, Duration::zero(), std::chrono::hours(1));
        limit_ = std::max(*limit_, job.now + job.settings.farewell_timeout + kNeededSteps * pause);
        checkpoint.rehearse(job, *limit_);
    }
}

std::optional<std::string> PlannedRestart::due(Instant now, const Checkpoint& checkpoint) const {
    if (!limit_ || (checkpoint.is_under_way() && now < *limit_)) {
        return std::nullopt;
    }
    return why_ + (checkpoint.is_under_way() ? "; ddlaunch has stopped waiting for them to finish their step" : "");
}

}  // namespace ddl::core
