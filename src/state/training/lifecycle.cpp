#include "state/training/lifecycle.hpp"

#include <algorithm>

namespace ddl::state {

TrainingTracker& Lifecycle::open(ChoiceRequest request, std::uint64_t generation, std::vector<TrainingNote> launch) {
    return tracker_.emplace(std::move(request), generation, std::move(launch));
}

std::uint64_t Lifecycle::oldest_step(std::uint64_t checkpoint_step, CheckpointKind kind) {
    constexpr std::uint64_t kStepsWorthRepeating = 2;
    if (kind == CheckpointKind::kInexact) {
        return checkpoint_step - std::min(checkpoint_step, kStepsWorthRepeating);
    }
    return kind == CheckpointKind::kExact ? checkpoint_step : 0;
}

void Lifecycle::on_resumed(const Resume& resume) {
    resume_ = resume;
}

Lifecycle::Start Lifecycle::start(const SnapshotFacts& snapshot) {
    if (!resume_) {
        is_finished_ = is_resumed_ && snapshot.is_last;
        return {.loads = is_resumed_, .is_finished = is_finished_};
    }
    is_resumed_ = resume_->has_snapshot && snapshot.checkpoint_lead <= 0;
    is_finished_ = is_resumed_ && snapshot.is_last;
    if (resume_->has_snapshot && !is_resumed_) {
        lines_.push_back(
            {LogLevel::kInfo, {"continuing from the program's own checkpoint, which is newer than the snapshot"}});
    }
    if (is_on_probation() && (!is_resumed_ || is_finished_)) {
        fail_probation();
    }
    return {.loads = is_resumed_,
            .is_finished = is_finished_,
            .is_checked = is_resumed_ && !is_finished_,
            .takes_snapshot = resume_->is_in_process && !is_resumed_,
            .allows_new_state = resume_->is_explicit};
}

void Lifecycle::on_step() {
    if (std::exchange(is_finished_, false)) {
        lines_.push_back({LogLevel::kWarning,
                          {.what = "the training had finished before this resume, but its loop makes further steps",
                           .remedy = "skip a loop that ends by `break` if `training.finished` is true"}});
    }
}

void Lifecycle::on_late_state(std::uint64_t digest) {
    if (tracker_ && !tracker_->on_late_state(digest) && is_on_probation()) {
        fail_probation("the program now sets the training up differently");
    }
}

void Lifecycle::on_verdict(StepAgreement steps) {
    if (is_on_probation() && steps == StepAgreement::kNone) {
        fail_probation("the repeated steps did not give the same results as before");
    } else if (resume_ && refusal_.empty() && std::exchange(resume_->is_on_probation, false) && tracker_) {
        if (const std::optional<Probation> probation = tracker_->probation();
            probation && steps == StepAgreement::kApproximate) {
            lines_.push_back({LogLevel::kWarning,
                              {"continuing the training",
                               probation->change + ", but the repeated steps gave nearly the same results",
                               "a small effect could go unnoticed", kStartAnewRemedy}});
        }
        tracker_->on_probation_passed();
    }
}

void Lifecycle::fail_probation(std::string_view reason) {
    const Probation probation = (tracker_ ? tracker_->probation() : std::nullopt)
                                    .value_or(Probation{.change = "an environment variable has changed"});
    refusal_ = probation.refusal(reason).line();
}

void Lifecycle::on_snapshot_begun() {
    if (is_on_probation()) {
        fail_probation();
    } else if (tracker_) {
        tracker_->on_snapshot();
    }
}

bool Lifecycle::stops_after_snapshot(bool is_before_stop) {
    is_stop_pending_ = std::exchange(delays_stop_, false) && is_before_stop;
    return is_before_stop && !is_stop_pending_;
}

void Lifecycle::on_finish() {
    is_finished_ = true;
    if (is_on_probation()) {
        fail_probation();
    } else if (tracker_ && resume_) {
        tracker_->on_finish();
    }
}

void Lifecycle::on_leave() {
    if (is_on_probation()) {
        fail_probation();
    } else if (tracker_ && resume_ && !is_finished_) {
        tracker_->on_leave();
    }
}

}  // namespace ddl::state
