#include "state/training/lead.hpp"

#include <unistd.h>

#include <algorithm>
#include <cerrno>
#include <chrono>
#include <set>
#include <utility>

#include "base/concat.hpp"
#include "state/format/checksum.hpp"
#include "state/io/io.hpp"
#include "state/training/arguments.hpp"
#include "state/training/launch_facts.hpp"
#include "worker/planned_stop.hpp"

namespace ddl::state {
namespace {

// Makes up a StoredTraining for a training that has no record file. Its key shows that it belongs to this call, so it
// gets this call's description.
StoredTraining without_record(const ChoiceRequest& request, wire::TrainingKey key) {
    return {{recorded_description(request.description), {.key = key}}};
}

// --name may have the key of a later training of the program, which has a folder of its own. Returns the value for
// ChoiceRequest::named_command.
std::uint64_t command_named_beside(TrainingStorage& storage, const ChoiceRequest& request) {
    const std::optional<wire::TrainingKey> key = wire::training_in_name(request.description.declared_name);
    for (const std::string& directory : key ? storage.directories_beside(request.directory) : std::set<std::string>()) {
        if (const Result<TrainingRecord> record = storage.read_record(record_path(directory, *key))) {
            return digest_of_command(record->description);
        }
    }
    return 0;
}

}  // namespace

TrainingLead::TrainingLead(TrainingStorage& storage, Call call)
    : storage_(storage),
      generation_(call.generation),
      named_directory_(call.request.directory),
      legacy_identities_(std::move(call.legacy_identities)),
      request_(std::move(call.request)) {
    request_.named_command = command_named_beside(storage_, request_);
}

TrainingDecision TrainingLead::decide(const std::optional<std::vector<StoredTraining>>& of_other_nodes) {
    const LaunchNotes notes = storage_.lock_notes();
    request_.launch = storage_.launch_id();
    tracker_ = TrainingTracker(request_, generation_, notes.all);
    const bool is_restart = tracker_.is_restart();
    const TrainingNote& note = tracker_.note();
    if (is_restart && !of_other_nodes && !note.is_inherited) {
        // A node may have joined since the choice, and review() needs its records.
        return {.first_directory = note.directory != named_directory_ ? note.directory : "", .needs_records = true};
    }
    if (is_restart) {
        restart();
    } else if (!of_other_nodes) {
        const std::string earlier = directory_before_requeue();
        request_.directory = earlier.empty() ? request_.directory : earlier;
        return {.first_directory = earlier, .needs_records = true};
    } else {
        Result<std::vector<StoredTraining>> stored = read_stored(request_.directory);
        if (!stored) {
            return {.error =
                        stored.error().message + "; restore or remove that file, or start anew with --resume=never"};
        }
        tracker_.add_records_of_other_nodes(*stored, *of_other_nodes);
        TrainingDecision end = choose_and_claim(std::move(*stored));
        if (end.is_finished || end.needed_seed != 0 || !end.error.empty()) {
            return end;
        }
    }
    apply_effects(notes);
    return {.key = note.history.key,
            .launch = request_.launch,
            .series = note.series,
            .first_directory = note.directory != named_directory_ ? note.directory : ""};
}

// Continues the training that this launch had opened before the restart. Its record may be missing, either because the
// launch has taken no snapshot yet or because rank 0 now runs on a node with another local disk.
void TrainingLead::restart() {
    const TrainingNote& note = tracker_.note();
    const Result<TrainingRecord> record = storage_.read_record(record_path(note.directory, note.history.key));
    if (!record && !record.error().is_missing) {
        warn_once_per_process("snapshots: " + record.error().message);
    }
    TrainingRecord earlier = record.value_or(TrainingRecord());
    if (earlier.history.launch != request_.launch) {
        earlier.remarks = storage_.remarks(note.series).value_or(earlier.remarks);
    }
    tracker_.continue_restarted(earlier, read_stored(note.directory).value_or(std::vector<StoredTraining>()),
                                note.profile.was_left && storage_.has_exited(note.series));
}

// A batch script may make up a new output folder each time that the job is requeued. Returns the earlier folder that
// holds this call's training. Returns "" if there is none, or if the present folder holds any training.
std::string TrainingLead::directory_before_requeue() const {
    const ChoiceRequest& request = tracker_.request();
    if (request.description.requeues == 0 || request.has_begun_anew ||
        !storage_.list(request.directory).value_or(TrainingsByKey()).empty()) {
        return "";
    }
    std::vector<StoredTraining> stored;
    std::vector<std::string> directories;
    for (const std::string& directory : storage_.directories_beside(request.directory)) {
        for (StoredTraining& one : read_stored(directory).value_or(std::vector<StoredTraining>())) {
            if (one.record.history.launch != 0 && !tracker_.has_opened(one.record.history.key)) {
                stored.push_back(std::move(one));
                directories.push_back(directory);
            }
        }
    }
    const StoredTraining* const found = training_before_requeue(stored, request);
    return found != nullptr ? directories[static_cast<std::size_t>(found - stored.data())] : "";
}

// Returns the trainings in the directory, except those that this launch has opened. Snapshots without a record are
// included if their key is one that release 0.3.0 may have given to this call.
Result<std::vector<StoredTraining>> TrainingLead::read_stored(const std::string& directory) const {
    Result<TrainingsByKey> listing = storage_.list(directory);
    if (!listing) {
        warn_once_per_process("snapshots: " + listing.error().message);
    }
    TrainingsByKey trainings = listing ? std::move(*listing) : TrainingsByKey();
    std::set<wire::TrainingKey> legacy_keys;
    if (request_.is_byte_interface) {
        legacy_keys.insert(wire::TrainingKey{checksum_of(request_.description.identity)});
    }
    for (const std::string& identity : legacy_identities_) {
        const wire::TrainingKey key{checksum_of(identity)};
        legacy_keys.insert(key);
        if (request_.description.named_by == NamedBy::kCommand) {
            // List this training even if it has no snapshots, since it may have only the program's own checkpoints.
            trainings.try_emplace(key);
        }
    }
    std::vector<StoredTraining> stored;
    for (const auto& [key, files] : trainings) {
        if (tracker_.is_of_this_launch(key, {})) {
            continue;
        }
        StoredTraining training = without_record(tracker_.request(), key);
        training.is_finished = files.is_finished;
        if (!files.record.empty()) {
            Result<TrainingRecord> record = read_listed_record(concat({directory, "/", files.record}));
            if (!record && (record.error().is_missing || request_.mode.kind == ResumeMode::Kind::kNever)) {
                continue;
            }
            if (!record) {
                return unexpected(record.error());
            }
            training.record = std::move(*record);
            training.record.history.key = key;
        } else if (!legacy_keys.contains(key) || (files.parts.empty() && request_.is_byte_interface)) {
            continue;
        }
        training.steps = files.steps();
        training.was_aborted = files.was_aborted;
        if (!tracker_.is_of_this_launch(key, training.record.history.launch)) {
            stored.push_back(std::move(training));
        }
    }
    return stored;
}

// Reads a record, and tries a second time if that fails, because on NFS a read fails while another job replaces the
// file. A record that this user may not read gives a placeholder that matches no training.
Result<TrainingRecord> TrainingLead::read_listed_record(const std::string& path) const {
    if (Result<TrainingRecord> record = storage_.read_record(path)) {
        return record;
    }
    if (::access(path.c_str(), R_OK) != 0 && errno == EACCES) {
        return TrainingRecord{{.named_by = NamedBy::kIdentity, .identity = "(another user's)"}};
    }
    return storage_.read_record(path);
}

// Chooses a training and claims it for this launch. If another job turns out to be running the training, or the one for
// whose sake the launch would be refused, that training is marked as running, and the choice is made again.
TrainingDecision TrainingLead::choose_and_claim(std::vector<StoredTraining> stored) {
    for (;;) {
        const TrainingChoice choice = choose_training(stored, tracker_.request());
        const wire::TrainingKey key = tracker_.key_for(choice, stored, storage_.random_key());
        if (choice.kind == TrainingChoice::Kind::kNeedsSeed) {
            return {.needed_seed = choice.subject->record.origin.seed};
        }
        if (choice.kind == TrainingChoice::Kind::kFinished) {
            for (const UserLine& line : choice.lines) {
                storage_.tell(line);
            }
            return {.is_finished = true};
        }
        if (choice.kind == TrainingChoice::Kind::kRefused) {
            if (choice.subject == nullptr || choice.subject->is_running ||
                !storage_.is_running(request_.directory, key, request_.launch)) {
                return {.error = choice.lines.front().message.line()};
            }
        } else if (auto claim = storage_.claim(request_.directory, key, request_.launch)) {
            claim_ = std::move(*claim);
            tracker_.accept(choice, stored, key);
            return {};
        }
        // If the other job has not taken its first snapshot yet, its training has no record and is missing from
        // `stored`.
        const auto owned = std::ranges::find(stored, key, [](const auto& one) { return one.record.history.key; });
        StoredTraining& running =
            owned != stored.end() ? *owned : stored.emplace_back(without_record(tracker_.request(), key));
        running.is_running = true;
        running.is_finished = false;
    }
}

TrainingChoice TrainingLead::review(std::vector<StoredTraining> late, std::uint64_t step) {
    const TrainingNote& own = tracker_.note();
    std::vector<StoredTraining> stored = read_stored(own.directory).value_or(std::vector<StoredTraining>());
    std::erase_if(stored, [&own](const StoredTraining& one) { return one.record.history.key == own.history.key; });
    // The choice has already seen the trainings on this disk. One that it has continued outranks all other keys.
    std::erase_if(late, [this, &own, &stored](const StoredTraining& one) {
        const TrainingHistory& history = one.record.history;
        return history.launch == request_.launch || (own.is_inherited && history.key != own.history.key) ||
               std::ranges::count(stored, history.key, [](const auto& known) { return known.record.history.key; }) > 0;
    });
    if (late.empty() || own.history.abandoned_run > 0) {
        return {};
    }
    const auto first_late = stored.insert(stored.end(), late.begin(), late.end());
    ChoiceRequest request = tracker_.request();
    request.may_refuse = true;
    request.latest_use = 0;
    const TrainingChoice choice = choose_training(stored, request);
    const bool is_about_late = choice.subject != nullptr && choice.subject >= &*first_late;
    if (is_about_late && choice.kind == TrainingChoice::Kind::kRefused) {
        return {.kind = choice.kind, .lines = choice.lines};
    }
    const bool had_finished = std::ranges::any_of(
        late, [&own](const auto& one) { return one.is_finished && one.record.history.key == own.history.key; });
    const bool is_further = is_about_late && choice.subject->furthest_step() > step;
    return {is_further || (had_finished && own.is_inherited) ? TrainingChoice::Kind::kContinue
                                                             : TrainingChoice::Kind::kNew};
}

void TrainingLead::set_withdrawn(bool is_withdrawn) {
    const LaunchNotes notes = storage_.lock_notes();
    TrainingNote note = tracker_.note();
    note.is_withdrawn = is_withdrawn;
    storage_.put_note(note);
}

// Adds a newly imported module to the record. A file that is newer than this process is left out, because the program
// may have generated it for this run.
void TrainingLead::on_module(SourceFile module) {
    const std::vector<SourceFile>& files = tracker_.record().description.files;
    module.path = path_in_record(module.path);
    if (std::ranges::count(files, module.path, &SourceFile::path) > 0 || is_newer_than_process(module.path)) {
        return;
    }
    module = request_.with_digests(std::move(module));
    if (!module.digest.empty()) {
        tracker_.on_module(std::move(module));
    }
}

void TrainingLead::set_remarks(std::string remarks) {
    storage_.put_remarks(tracker_.note().series, remarks);
    tracker_.set_remarks(std::move(remarks));
}

void TrainingLead::save() {
    if (tracker_.has_effects()) {
        apply_effects(storage_.lock_notes());
    }
}

// Prints the tracker's messages, and writes its records and notes. The notes are written last, because they state that
// the records have been written.
void TrainingLead::apply_effects(const LaunchNotes& notes) {
    const TrainingTracker::Effects effects = tracker_.take_effects(notes.all);
    for (const UserLine& line : effects.lines) {
        storage_.tell(line);
    }
    for (const TrainingNote& other : effects.to_amend) {
        if (const auto record = storage_.read_record(record_path(other.directory, other.history.key))) {
            storage_.write_record(other.directory, tracker_.amended(*record, other));
        } else if (!record.error().is_missing) {
            warn_once_per_process("snapshots: " + record.error().message);
        }
    }
    const std::string& directory = tracker_.note().directory;
    if (effects.writes_record) {
        is_record_unwritten_ = !storage_.write_record(directory, tracker_.record());
    }
    for (const wire::TrainingKey key : effects.superseded) {
        storage_.remove_finished_record(directory, key);
    }
    for (const TrainingNote& note : effects.notes) {
        storage_.put_note(note);
    }
}

// Tries again to write the record if the last attempt failed, because a new launch finds snapshots only through their
// record. If an attempt takes more than a second, the next one waits five minutes, so that a slow disk does not stall
// every snapshot.
void TrainingLead::retry_record() {
    if (is_record_unwritten_ && (next_retry_.passed() || worker::is_stop_near())) {
        const worker::Deadline slow(std::chrono::seconds(1));
        is_record_unwritten_ = !storage_.write_record(tracker_.note().directory, tracker_.record());
        next_retry_ = worker::Deadline(std::chrono::minutes(slow.passed() ? 5 : 0));
    }
}

}  // namespace ddl::state
