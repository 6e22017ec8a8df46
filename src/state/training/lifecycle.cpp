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

void Lifecycle::on_snapshot_begun() {
    if (tracker_) {
        tracker_->on_snapshot();
    }
}

bool Lifecycle::stops_after_snapshot(bool is_before_stop) {
    is_stop_pending_ = std::exchange(delays_stop_, false) && is_before_stop;
    return is_before_stop && !is_stop_pending_;
}

void Lifecycle::on_finish() {
    is_finished_ = true;
    if (tracker_ && resume_) {
        tracker_->on_finish();
    }
}

void Lifecycle::on_leave() {
    if (tracker_ && resume_ && !is_finished_) {
        tracker_->on_leave();
    }
}

}  // namespace ddl::state
