#include "state/training/lifecycle.hpp"

namespace ddl::state {

void Lifecycle::on_resumed(const Resume& resume) {
    resume_ = resume;
}

bool Lifecycle::prefer_checkpoint(std::int64_t lead) {
    prefers_checkpoint_ |= resume_ && resume_->has_snapshot && std::cmp_greater(lead, resume_->interval);
    return prefers_checkpoint_;
}

Lifecycle::Start Lifecycle::start(const SnapshotFacts& snapshot) {
    if (!resume_) {
        is_finished_ = is_resumed_ && snapshot.is_last;
        return {.loads = is_resumed_, .is_finished = is_finished_};
    }
    is_resumed_ = resume_->has_snapshot && !prefer_checkpoint(snapshot.checkpoint_lead);
    is_finished_ = is_resumed_ && snapshot.is_last;
    return {.loads = is_resumed_,
            .is_finished = is_finished_,
            .is_checked = is_resumed_ && !is_finished_,
            .takes_snapshot = resume_->is_in_process && !is_resumed_,
            .allows_new_state = resume_->is_explicit,
            .prefers_checkpoint = prefers_checkpoint_};
}

bool Lifecycle::stops_after_snapshot(bool is_before_stop) {
    is_stop_pending_ = std::exchange(delays_stop_, false) && is_before_stop;
    return is_before_stop && !is_stop_pending_;
}

}  // namespace ddl::state
