#include "sim/lifecycle_call.hpp"

#include "state/engine/retention.hpp"
#include "state/format/checksum.hpp"

namespace ddl::sim {

namespace request = core::request;
using wire::SnapshotId;

OpenCall::OpenCall(TrainingJob& job, state::ChoiceRequest choice) : job_(job), place_{choice.directory, {}} {
    for (const std::size_t host : job.hosts) {
        storages_.emplace_back(job, host);
    }
    lead_.emplace(storages_.front(), state::TrainingLead::Call{std::move(choice), job.generation});
}

// A node that shares rank 0's directory offers nothing.
std::vector<state::StoredTraining> OpenCall::records_of_other_nodes(const std::string& directory) {
    std::vector<state::StoredTraining> records;
    for (const std::size_t host : job_.present) {
        if (SimulatedStorage storage(job_, host); host != job_.hosts.front() && job_.has_disk_per_node) {
            std::ranges::move(state::trainings_to_offer(storage, directory), std::back_inserter(records));
        }
    }
    return records;
}

bool OpenCall::choose() {
    const auto directory_in = [this](const state::TrainingDecision& decision) {
        return decision.first_directory.empty() ? place_.first : decision.first_directory;
    };
    state::TrainingDecision decision = lead_->decide(std::nullopt);
    if (decision.needs_records) {
        decision = lead_->decide(records_of_other_nodes(directory_in(decision)));
    }
    if (!decision.error.empty()) {
        throw Refused{decision.error};
    }
    place_ = {directory_in(decision), decision.key};
    series_ = decision.series;
    if (!decision.is_finished) {
        ask_agents(request::Open{series_});
        own();
    }
    return !decision.is_finished;
}

// The first two nodes have owner files. At a restart, a node that does not see rank 0's has a disk of its own.
void OpenCall::own() {
    are_disks_known_to_differ_ = job_.has_disk_per_node && lead_->tracker().is_restart() &&
                                 job_.agents.at(job_.hosts.front()).owned.contains(place_);
    for (std::size_t rank = 0; rank < std::min<std::size_t>(job_.hosts.size(), 2); ++rank) {
        job_.agents.at(job_.hosts[rank]).ask(place_, request::Own{"owner"});
    }
}

void OpenCall::ask_agents(const core::SeriesRequest::Action& action) {
    for (const std::size_t host : job_.hosts) {
        job_.agents.at(host).ask(place_, action);
    }
}

void OpenCall::hold(const SnapshotId& snapshot) {
    for (std::size_t rank = 0; rank < job_.hosts.size(); ++rank) {
        const std::uint64_t index = job_.is_sharded ? rank % snapshot.world_size : snapshot.replicated_index();
        job_.agents.at(job_.hosts[rank]).ask(place_, request::Hold{{snapshot, index}, 1});
    }
}

std::uint64_t OpenCall::name_of_mark() const {
    return state::checksum_of(place_.first) ^ place_.second;
}

void OpenCall::put_mark(std::uint64_t step) {
    job_.put_mark(name_of_mark(), {job_.generation, ++job_.clock, next_.lineage, next_.run, step});
}

state::ResumeOffer OpenCall::offer_of(std::size_t host) {
    NodeAgent& agent = job_.agents.at(host);
    const auto marks = agent.memory.notes().with_prefix(wire::key_of_mark(name_of_mark()));
    return {.node = host,
            .contact = {},
            .in_memory = state::ranges_of(agent.held[place_]),
            .on_disk = state::ranges_of(job_.disk_of(host)[place_].parts),
            .mark = marks.empty() ? wire::CheckpointMark() : wire::decode_mark(marks.front().text).value()};
}

state::ResumeTask OpenCall::plan_resume(std::uint64_t checkpoint_step) {
    std::vector<state::ResumeOffer> offers;
    for (const std::size_t host : job_.hosts) {
        offers.push_back(offer_of(host));
    }
    state::ResumeRules rules{.directory = place_.first,
                             .at_least = checkpoint_step,
                             .any_world_size = true,
                             .next = {.generation = job_.generation,
                                      .nonce = job_.dice.word(),
                                      .world_size = offers.size(),
                                      .key = place_.second,
                                      .lineage = wire::LineageId{job_.dice.word()}},
                             .has_own_checkpoint = checkpoint_step > 0};
    lead_->tracker().restrict(rules);
    Hosts unasked = job_.spares();
    const auto ask_spares = [this, &unasked](state::SpareNeed /*need*/) {
        std::vector<state::ResumeOffer> answers;
        for (const std::size_t host : std::exchange(unasked, {})) {
            answers.push_back(offer_of(host));
        }
        return answers;
    };
    return state::plan_resume_with_spares(offers, rules, ask_spares).front();
}

void OpenCall::load(const state::ResumeTask& task) {
    next_ = task.next;
    on_disk_ = task.on_disk;
    older_on_disk_ = task.older;
    put_mark(task.chosen.step);
    ask_agents(request::KeepOnDisk{on_disk_, older_on_disk_});
    if (task.chosen) {
        hold(task.chosen);
        ask_agents(request::Commit{task.chosen});
    }
}

SnapshotId OpenCall::resume(std::uint64_t checkpoint_step) {
    job_.pass("before the resume");
    ask_agents(request::List{});
    const state::ResumeTask task = plan_resume(checkpoint_step);
    if (!task.error.empty()) {
        throw Refused{task.error, task.needed.least_nodes > 0};
    }
    for (const std::string& warning : task.warnings) {
        job_.tell({{LogLevel::kWarning, warning}});
    }
    load(task);
    job_.pass("during the resume");
    lead_->tracker().on_resumed(task);
    lead_->save();
    const state::TrainingTracker& tracker = lead_->tracker();
    for (std::size_t rank = 1; rank < storages_.size(); ++rank) {
        record_copies_.emplace_back(storages_[rank], place_.first, tracker.record(), are_disks_known_to_differ_);
    }
    lifecycle_.on_resumed(
        {.has_snapshot = static_cast<bool>(task.chosen), .is_explicit = tracker.request().mode.is_explicit()});
    return task.chosen;
}

void OpenCall::begin_snapshot() {
    lead_->tracker().on_snapshot();
    lead_->save();
    job_.pass("during a snapshot");
}

void OpenCall::commit_snapshot(const SnapshotContent& content) {
    ++next_.nonce;
    next_.step = content.weights.step;
    next_.layout = job_.is_sharded ? SnapshotId::kHasOwnParts : SnapshotId::kHasReplicatedPart;
    next_.layout |= SnapshotId::kAnyWorldSize;
    job_.contents[next_] = content;
    job_.contents[next_].launch = job_.launch.id;
    hold(next_);
    put_mark(next_.step);
    const bool is_written = job_.dice.one_in(2);
    ask_agents(request::KeepOnDisk{on_disk_, older_on_disk_});
    ask_agents(request::Commit{next_, {is_written ? wire::DiskOrder::kPeriodicWrite : wire::DiskOrder::kNone}});
    if (is_written) {
        older_on_disk_.insert(older_on_disk_.begin(), on_disk_ ? 1 : 0, on_disk_);
        on_disk_ = next_;
        older_on_disk_ = state::thin_out(on_disk_, older_on_disk_, state::Thinning::kPeriodic);
    }
    for (const std::size_t host : job_.hosts) {
        NodeAgent& agent = job_.agents.at(host);
        for (const wire::PartName& part : Parts(agent.held[place_])) {
            if (part.snapshot != next_) {
                agent.ask(place_, request::Drop{part});
            }
        }
    }
    std::ranges::for_each(record_copies_, &state::RecordCopy::on_commit);
}

void OpenCall::finish() {
    ask_agents(request::Finish{next_});
    lifecycle_.on_finish();
    lead_->tracker().on_finish();
    lead_->save();
    std::ranges::for_each(record_copies_, &state::RecordCopy::on_finish);
}

void OpenCall::leave() {
    if (!lifecycle_.is_finished()) {
        lead_->tracker().on_leave();
        lead_->save();
    }
}

void OpenCall::close() {
    lead_->tracker().on_close();
    lead_->save();
}

void OpenCall::exit_after_leave() {
    job_.put_note(job_.hosts.front(), exit_note_key(series_), "");
}

}  // namespace ddl::sim
