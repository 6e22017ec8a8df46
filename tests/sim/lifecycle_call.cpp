#include "sim/lifecycle_call.hpp"

namespace ddl::sim {

using wire::SnapshotId;

OpenCall::OpenCall(TrainingJob& job, state::ChoiceRequest request) : job_(job), place_{request.directory, {}} {
    for (const std::size_t host : job.hosts) {
        storages_.emplace_back(job, host);
    }
    lead_.emplace(lifecycle_, storages_.front(), state::TrainingLead::Call{std::move(request), job.generation});
}

// A node that shares rank 0's directory offers nothing.
std::vector<state::StoredTraining> OpenCall::records_of_other_nodes() {
    std::vector<state::StoredTraining> records;
    for (std::size_t rank = 1; rank < storages_.size() && job_.has_disk_per_node; ++rank) {
        std::ranges::move(state::trainings_to_offer(storages_[rank], place_.first), std::back_inserter(records));
    }
    return records;
}

bool OpenCall::choose() {
    state::TrainingDecision decision = lead_->decide(std::nullopt);
    if (decision.needs_records) {
        decision = lead_->decide(records_of_other_nodes());
    }
    if (!decision.error.empty()) {
        throw Refused{decision.error};
    }
    place_ = {decision.first_directory.empty() ? place_.first : decision.first_directory, decision.key};
    return !decision.is_finished;
}

void OpenCall::apply_effects() {
    if (!lifecycle_.refusal().empty()) {
        lead_->save_failed_probation(*lead_->tracker().probation());
        throw Refused{lifecycle_.refusal()};
    }
    job_.tell(lifecycle_.take_lines());
    lead_->save();
}

void OpenCall::put_mark(std::uint64_t step) {
    job_.agents.marks[place_] = {0, job_.generation, ++job_.clock, next_.lineage, next_.run, step};
}

SnapshotId OpenCall::resume(std::uint64_t checkpoint_step) {
    std::vector<state::ResumeOffer> offers;
    for (const std::size_t host : job_.hosts) {
        offers.push_back({.node = offers.size(),
                          .contact = {},
                          .on_disk = state::ranges_of(job_.disk_of(host)[place_].parts),
                          .mark = job_.agents.marks[place_]});
    }
    state::ResumeRules rules{
        .directory = place_.first,
        .at_least = state::Lifecycle::oldest_step(checkpoint_step, state::Lifecycle::CheckpointKind::kExact),
        .any_world_size = true,
        .next = {.generation = job_.generation,
                 .nonce = job_.dice.word(),
                 .world_size = offers.size(),
                 .key = place_.second,
                 .lineage = wire::LineageId{job_.dice.word()}},
        .has_own_checkpoint = checkpoint_step > 0};
    const state::TrainingTracker& tracker = lead_->tracker();
    tracker.restrict(rules);
    job_.pass("before the resume");
    const state::ResumeTask task = state::plan_resume(offers, rules).front();
    if (!task.error.empty()) {
        throw Refused{task.error, task.needed.least_nodes > 0};
    }
    for (const std::string& warning : task.warnings) {
        job_.tell({{LogLevel::kWarning, warning}});
    }
    next_ = task.next;
    put_mark(task.chosen.step);
    job_.agents.last_resumed = place_;
    job_.agents.finished.erase(place_);
    job_.pass("during the resume");
    lead_->on_resumed(task);
    for (std::size_t rank = 1; rank < storages_.size(); ++rank) {
        record_copies_.emplace_back(storages_[rank], place_.first, tracker.record(), false);
    }
    lifecycle_.on_resumed({.has_snapshot = static_cast<bool>(task.chosen),
                           .is_explicit = tracker.request().mode.is_explicit(),
                           .is_on_probation = tracker.probation().has_value()});
    return task.chosen;
}

void OpenCall::begin_snapshot() {
    lifecycle_.on_snapshot_begun();
    apply_effects();
    job_.pass("during a snapshot");
}

void OpenCall::commit_snapshot(const SnapshotContent& content) {
    ++next_.nonce;
    next_.step = content.weights.step;
    next_.layout = job_.is_sharded ? SnapshotId::kHasOwnParts : SnapshotId::kHasReplicatedPart;
    next_.layout |= SnapshotId::kAnyWorldSize;
    job_.contents[next_] = content;
    put_mark(next_.step);
    for (std::size_t rank = 0; rank < job_.hosts.size(); ++rank) {
        const std::size_t host = job_.hosts[rank];
        job_.disk_of(host)[place_].parts.insert({next_, job_.is_sharded ? rank : next_.replicated_index()});
    }
    std::ranges::for_each(record_copies_, &state::RecordCopy::on_commit);
}

void OpenCall::finish() {
    job_.agents.finished.insert(place_);
    lifecycle_.on_finish();
    apply_effects();
    std::ranges::for_each(record_copies_, &state::RecordCopy::on_finish);
}

void OpenCall::leave() {
    lifecycle_.on_leave();
    apply_effects();
}

}  // namespace ddl::sim
