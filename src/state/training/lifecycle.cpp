#include "state/training/lifecycle.hpp"

namespace ddl::state {

TrainingTracker& Lifecycle::open(ChoiceRequest request, std::uint64_t generation, std::vector<TrainingNote> launch) {
    return tracker_.emplace(std::move(request), generation, std::move(launch));
}

void Lifecycle::on_resumed(const Resume& resume) {
    resume_ = resume;
}

bool Lifecycle::prefer_checkpoint(std::int64_t lead) {
    if (!resume_ || !resume_->has_snapshot || std::cmp_less_equal(lead, resume_->interval)) {
        return false;
    }
    resume_->has_snapshot = false;
    lines_.push_back(
        {LogLevel::kInfo, {"continuing from the program's own checkpoint, which is newer than the snapshot"}});
    return true;
}

Lifecycle::Start Lifecycle::start(const SnapshotFacts& snapshot) {
    if (!resume_) {
        is_finished_ = is_resumed_ && snapshot.is_last;
        return {.loads = is_resumed_, .is_finished = is_finished_};
    }
    prefer_checkpoint(snapshot.checkpoint_lead);
    is_resumed_ = resume_->has_snapshot;
    is_finished_ = is_resumed_ && snapshot.is_last;
    return {.loads = is_resumed_,
            .is_finished = is_finished_,
            .is_checked = is_resumed_ && !is_finished_,
            .takes_snapshot = resume_->is_in_process && !is_resumed_,
            .allows_new_state = resume_->is_explicit};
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
