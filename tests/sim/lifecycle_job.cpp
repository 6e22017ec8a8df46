#include "sim/lifecycle_job.hpp"

#include "state/training/arguments.hpp"
#include "wire/word_codec.hpp"

namespace ddl::sim {

using state::StoredTraining;
using state::TrainingRecord;
using wire::SnapshotId;

void TrainingJob::print(const std::string& line) {
    transcript += line + '\n';
}

void TrainingJob::tell(const std::vector<state::UserLine>& lines) {
    for (const state::UserLine& line : lines) {
        print("      > " + line.text);
        if (line.level == LogLevel::kWarning) {
            warnings.push_back(line.text);
        }
    }
}

void TrainingJob::pass(const char* point) {
    if (points_until_kill && (*points_until_kill)-- == 0) {
        print(std::string("    killed ") + point);
        throw Killed();
    }
}

void TrainingJob::on_success() {
    if (!agents.finished.contains(agents.last_resumed)) {
        return;
    }
    for (const Place& place : agents.finished) {
        for (const std::size_t host : hosts) {
            Files& files = disk_of(host)[place];
            files.is_finished = !files.record.empty();
            files.parts.clear();
        }
    }
}

std::vector<state::TrainingNote> OpenCall::notes() const {
    std::vector<state::TrainingNote> decoded;
    for (const auto& [series, text] : job_.agents.notes) {
        decoded.push_back(wire::decode_fields<state::TrainingNote>(text).value());
    }
    return decoded;
}

std::optional<TrainingRecord> OpenCall::record_on(std::size_t host, const Place& place) const {
    const TrainingJob::Files& files = job_.disk_of(host)[place];
    if (files.record.empty() || files.is_finished) {
        return std::nullopt;
    }
    return state::decode_training_record(files.record).value();
}

void OpenCall::write(std::size_t host, const Place& place, const TrainingRecord& record) {
    TrainingJob::Files& files = job_.disk_of(host)[place];
    files.record = state::encode_training_record(record);
    files.is_finished = false;
}

std::vector<StoredTraining> OpenCall::stored_on(std::size_t host, const std::string& directory) {
    std::vector<StoredTraining> stored;
    for (const auto& [place, files] : job_.disk_of(host)) {
        if (place.first == directory && !files.record.empty() && !tracker().is_of_this_launch(place.second)) {
            stored.push_back({state::decode_training_record(files.record).value(), files.is_finished});
            for (const wire::PartName& part : files.parts) {
                stored.back().steps.insert(part.snapshot.step);
            }
        }
    }
    return stored;
}

std::string OpenCall::directory_before_requeue() {
    std::set<std::string> found;
    for (const auto& [place, files] : job_.disk_of(job_.hosts.front())) {
        const std::string& directory = place.first;
        if (directory == request_.directory && !files.record.empty()) {
            return directory;
        }
        if (state::without_timestamps(directory) == state::without_timestamps(request_.directory) &&
            state::has_requeued_training(stored_on(job_.hosts.front(), directory), tracker().request())) {
            found.insert(directory);
        }
    }
    return found.size() == 1 ? *found.begin() : request_.directory;
}

bool OpenCall::choose_among_records() {
    if (request_.description.requeues > 0) {
        request_.directory = directory_before_requeue();
        lifecycle_.open(request_, job_.generation, notes());
    }
    std::vector<StoredTraining> stored = stored_on(job_.hosts.front(), request_.directory);
    if (job_.has_disk_per_node && tracker().needs_records_of_other_nodes(stored)) {
        for (std::size_t rank = 1; rank < job_.hosts.size(); ++rank) {
            tracker().add_records_of_other_nodes(stored, stored_on(job_.hosts[rank], request_.directory));
        }
    }
    const state::TrainingChoice choice = state::choose_training(stored, tracker().request());
    if (choice.kind == state::TrainingChoice::Kind::kRefused) {
        throw Refused{choice.lines.front().text};
    }
    if (choice.kind == state::TrainingChoice::Kind::kFinished) {
        job_.tell(choice.lines);
        return false;
    }
    tracker().accept(choice, stored, tracker().key_for(choice, stored, wire::TrainingKey{job_.dice.word()}));
    return true;
}

bool OpenCall::choose() {
    if (lifecycle_.open(request_, job_.generation, notes()).is_restart()) {
        const state::TrainingNote& note = tracker().note();
        const auto earlier = record_on(job_.hosts.front(), {note.directory, note.history.key});
        tracker().continue_restarted(earlier.value_or(TrainingRecord()), stored_on(job_.hosts.front(), note.directory));
    } else if (!choose_among_records()) {
        return false;
    }
    place_ = {tracker().note().directory, tracker().record().history.key};
    apply_effects();
    return true;
}

void OpenCall::apply_effects() {
    job_.tell(lifecycle_.take_lines());
    if (!lifecycle_.refusal().empty()) {
        const wire::TrainingKey key{job_.dice.word()};
        write(job_.hosts.front(), {place_.first, key}, tracker().record_after_probation(key, ++job_.clock));
        throw Refused{lifecycle_.refusal()};
    }
    if (!tracker().has_effects()) {
        return;
    }
    const std::size_t host = job_.hosts.front();
    const state::TrainingTracker::Effects effects = tracker().take_effects(notes());
    job_.tell(effects.lines);
    for (const state::TrainingNote& other : effects.to_amend) {
        const Place place{other.directory, other.history.key};
        if (const auto record = record_on(host, place)) {
            write(host, place, tracker().amended(*record, other));
        }
    }
    if (effects.writes_record) {
        write(host, place_, tracker().record());
        job_.pass("between a record and its note");
    }
    for (const wire::TrainingKey key : effects.superseded) {
        if (key != place_.second) {
            job_.disk_of(host).erase({place_.first, key});
        }
    }
    for (const state::TrainingNote& note : effects.notes) {
        job_.agents.notes[note.series] = wire::encode_fields(note);
    }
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
    tracker().restrict(rules);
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
    tracker().on_resumed(task, ++job_.clock);
    apply_effects();
    record_copy_ = tracker().record();
    lifecycle_.on_resumed({.has_snapshot = static_cast<bool>(task.chosen),
                           .is_explicit = request_.mode.is_explicit(),
                           .is_on_probation = tracker().probation().has_value()});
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
        const bool has_other_disk = rank > 0 && job_.has_disk_per_node;
        if (has_other_disk && record_on(host, place_).value_or(TrainingRecord()).history.launch != request_.launch) {
            write(host, place_, record_copy_);
            hosts_with_copy_.push_back(host);
        }
    }
}

void OpenCall::finish() {
    job_.agents.finished.insert(place_);
    lifecycle_.on_finish();
    apply_effects();
    record_copy_.history.has_ended = true;
    for (const std::size_t host : hosts_with_copy_) {
        write(host, place_, record_copy_);
    }
}

void OpenCall::leave() {
    lifecycle_.on_leave();
    apply_effects();
}

}  // namespace ddl::sim
