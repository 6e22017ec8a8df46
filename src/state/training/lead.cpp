#include "state/training/lead.hpp"

#include <glob.h>
#include <unistd.h>

#include <algorithm>
#include <cerrno>
#include <chrono>
#include <system_error>
#include <utility>

#include "base/concat.hpp"
#include "os/durable_file.hpp"
#include "state/format/checksum.hpp"
#include "state/training/arguments.hpp"
#include "state/training/directory.hpp"
#include "worker/planned_stop.hpp"

namespace ddl::state {
namespace {

// The first round draws the id. It travels as a checkpoint mark, which agents of every release pass on. Older agents
// forget their oldest marks, so each opening renews it.
wire::LaunchId id_of_launch(std::uint64_t generation) {
    const AgentMemory marks("/ddlaunch/launch", generation);
    const std::uint64_t known = marks.get_mark({}).training;
    const wire::LaunchId id{known != 0 ? known : random_word() | 1U};
    marks.put_mark({.generation = generation, .sequence = UINT64_MAX, .training = id});
    return id;
}

// Describes a training whose key shows that it is this call's.
StoredTraining without_record(const ChoiceRequest& request, wire::TrainingKey key) {
    StoredTraining training{{request.description, {.key = key}}};
    training.record.description.call = request.call_number_of_0_4;
    return training;
}

// The other existing paths that differ from this one only in a timestamp.
std::vector<std::string> paths_at_other_times(const std::string& path) {
    std::vector<std::string> paths;
    glob_t found{};
    if (::glob(without_timestamps(path).c_str(), GLOB_NOESCAPE, nullptr, &found) == 0) {
        paths.assign(found.gl_pathv, found.gl_pathv + found.gl_pathc);
    }
    ::globfree(&found);
    std::erase(paths, path);
    return paths;
}

std::uint64_t unix_milliseconds() {
    return static_cast<std::uint64_t>(std::chrono::system_clock::now().time_since_epoch() /
                                      std::chrono::milliseconds(1));
}

}  // namespace

TrainingLead::TrainingLead(Lifecycle& lifecycle, const SnapshotSession& session, const ProgramFacts& program)
    : lifecycle_(lifecycle),
      session_(session),
      legacy_identity_(program.legacy_identity),
      request_{.description = describe_launch(program, session.options.identity),
               .directory = session.agent.directory(),
               .mode = parse_resume_mode(resume_flag_of_launch()),
               .ignores_other_tasks = are_array_tasks_separate(),
               .call = {.has_loaded_checkpoint = program.has_loaded_checkpoint,
                        .has_outlived_round = session.world.state_source == 0},
               .is_byte_interface = !program.is_named_by_command,
               .digest_of = digest_of_file,
               .names_a_path = names_a_path,
               .digest_of_variable = digest_of_variable,
               .comparable_step = [this](wire::TrainingKey key) {
                   return comparable_step(request_.directory, key);
               }} {
    if (request_.description.named_by == NamedBy::kCommand) {
        request_.origin = origin_of_call(program);
    }
    request_.call.profile =
        profile_of_call(program, request_.description, request_.directory, session.world.world_size);
}

TrainingDecision TrainingLead::decide(const std::optional<std::vector<StoredTraining>>& of_other_nodes) {
    const ddlaunch::World& world = session_.world;
    const LaunchNotes notes(session_.agent.socket());
    request_.launch = id_of_launch(world.generation);
    const bool is_restart = lifecycle_.open(request_, world.generation, notes.all()).is_restart();
    if (is_restart) {
        restart();
    } else {
        if (std::string earlier = directory_before_requeue(); !earlier.empty()) {
            request_.directory = std::move(earlier);
            lifecycle_.open(request_, world.generation, notes.all());
        }
        Result<std::vector<StoredTraining>> stored = read_stored(request_.directory);
        if (!stored) {
            return {.error =
                        stored.error().message + "; restore or remove that file, or start anew with --resume=never"};
        }
        if (world.local_world_size < world.world_size && tracker().needs_records_of_other_nodes(*stored)) {
            if (!of_other_nodes) {
                return {.needs_records = true};
            }
            tracker().add_records_of_other_nodes(*stored, *of_other_nodes);
        }
        TrainingDecision end = choose_and_claim(std::move(*stored), notes.are_kept_by_agent());
        if (end.is_finished || !end.error.empty()) {
            return end;
        }
    }
    apply_effects(notes);
    const TrainingNote& note = tracker().note();
    const bool lists_for_others = is_restart && world.local_world_size < world.world_size;
    return {.key = note.history.key,
            .launch = request_.launch,
            .series = note.series,
            .first_directory = note.directory != session_.agent.directory() ? note.directory : "",
            .is_on_probation = tracker().probation().has_value(),
            .owner_file = lists_for_others ? find_owner_file(note.directory, note.history.key, request_.launch) : ""};
}

// The record may be missing: the launch has taken no snapshot yet, or rank 0 is now on a node with a disk of its own.
void TrainingLead::restart() {
    const TrainingNote& note = tracker().note();
    const Result<TrainingRecord> record = read_training_record(record_path(note.directory, note.history.key));
    if (!record && !record.error().is_missing) {
        warn_once_per_process("snapshots: " + record.error().message);
    }
    TrainingRecord earlier = record.value_or(TrainingRecord());
    if (earlier.history.launch != request_.launch) {
        earlier.remarks = noted_remarks(note.series).value_or(earlier.remarks);
    }
    if (note.profile.was_left && has_noted_exit(note.series)) {
        tracker().on_exit_after_leave();
    }
    tracker().continue_restarted(earlier, read_stored(note.directory).value_or(std::vector<StoredTraining>()));
}

// A batch script may name its output folder by the time. Returns the folder in which this job has this call's
// training, or "" if that is no other one.
std::string TrainingLead::directory_before_requeue() const {
    if (request_.description.requeues == 0 || request_.description.named_by == NamedBy::kDirectory) {
        return "";
    }
    std::vector<std::string> found;
    for (const std::string& directory : paths_at_other_times(request_.directory)) {
        if (has_requeued_training(read_stored(directory).value_or(std::vector<StoredTraining>()),
                                  tracker().request())) {
            found.push_back(directory);
        }
    }
    const auto here = list_trainings(request_.directory);
    return found.size() == 1 && here && here->empty() ? found.front() : "";
}

// Snapshots without a record are listed too if the rule of release 0.3.0 makes them this training's.
Result<std::vector<StoredTraining>> TrainingLead::read_stored(const std::string& directory) const {
    TrainingsByKey trainings = list_or_warn(directory);
    std::optional<wire::TrainingKey> legacy_key;
    if (request_.is_byte_interface) {
        legacy_key = wire::TrainingKey{checksum_of(request_.description.identity)};
    } else if (!legacy_identity_.empty()) {
        legacy_key = wire::TrainingKey{checksum_of(legacy_identity_)};
    }
    if (legacy_key && request_.description.named_by == NamedBy::kCommand) {
        trainings.try_emplace(*legacy_key);  // it may have nothing but the program's own checkpoints
    }
    std::vector<StoredTraining> stored;
    for (const auto& [key, files] : trainings) {
        if (tracker().is_of_this_launch(key)) {
            continue;
        }
        StoredTraining training = without_record(tracker().request(), key);
        training.is_finished = files.is_finished;
        if (!files.record.empty()) {
            const std::string path = concat({directory, "/", files.record});
            Result<TrainingRecord> record = read_training_record(path);
            if (!record) {  // on NFS a read fails while another job replaces the file
                record = ::access(path.c_str(), R_OK) != 0 && errno == EACCES
                             ? TrainingRecord{{.named_by = NamedBy::kIdentity, .identity = "(another user's)"}}
                             : read_training_record(path);
            }
            if (!record && (record.error().is_missing || request_.mode.kind == ResumeMode::Kind::kNever)) {
                continue;
            }
            if (!record) {
                return unexpected(record.error());
            }
            training.record = std::move(*record);
            training.record.history.key = key;
        } else if (key != legacy_key || (files.parts.empty() && request_.is_byte_interface)) {
            continue;
        }
        training.steps = files.steps();
        stored.push_back(std::move(training));
    }
    return stored;
}

// Whether a training has a living owner shows only when it is claimed. The choice is then made again.
TrainingDecision TrainingLead::choose_and_claim(std::vector<StoredTraining> stored, bool has_owners) {
    for (;;) {
        const TrainingChoice choice = choose_training(stored, tracker().request());
        if (choice.kind == TrainingChoice::Kind::kRefused) {
            if (choice.probation) {
                save_failed_probation(*choice.probation);
            }
            return {.error = choice.lines.front().text};
        }
        if (choice.kind == TrainingChoice::Kind::kFinished) {
            tell_of_snapshots(LogLevel::kInfo, choice.lines.front().text);
            return {.is_finished = true};
        }
        const wire::TrainingKey key = tracker().key_for(choice, stored, wire::TrainingKey{random_word()});
        if (auto claim = has_owners ? claim_training(request_.directory, key, request_.launch) : OwnerClaim()) {
            claim_ = std::move(*claim);
            tracker().accept(choice, stored, key);
            return {};
        }
        // An owner without a record has not taken its first snapshot yet.
        const auto owned = std::ranges::find(stored, key, [](const auto& one) { return one.record.history.key; });
        StoredTraining& running =
            owned != stored.end() ? *owned : stored.emplace_back(without_record(tracker().request(), key));
        running.is_running = true;
        running.is_finished = false;
    }
}

void TrainingLead::on_resumed(const ResumeTask& task) {
    tracker().on_resumed(task, unix_milliseconds());
    save();
}

void TrainingLead::on_output(const std::string& path) {
    tracker().on_output(path_in_record(path));
    save();
}

// A file that is newer than this process may have been generated for it.
void TrainingLead::on_module(SourceFile module) {
    const std::vector<SourceFile>& files = tracker().record().description.files;
    module.path = path_in_record(module.path);
    if (std::ranges::count(files, module.path, &SourceFile::path) > 0 || is_newer_than_process(module.path)) {
        return;
    }
    module.digest = digest_of_file(module.path);
    if (!module.digest.empty()) {
        tracker().on_module(std::move(module));
        save();
    }
}

void TrainingLead::set_remarks(std::string remarks) {
    note_remarks(session_.world.generation, tracker().note().series, remarks);
    tracker().set_remarks(std::move(remarks));
    save();
}

void TrainingLead::save_failed_probation(const Probation& probation) {
    for (const std::string& name : probation.variables) {  // a trainer may not have read it yet
        tracker().on_variable(name);
    }
    write_training_record(request_.directory,
                          tracker().record_after_probation(wire::TrainingKey{random_word()}, unix_milliseconds()));
}

void TrainingLead::save() {
    if (tracker().has_effects()) {
        apply_effects(LaunchNotes(session_.agent.socket()));
    }
}

// The notes come last, since they say that the records are written.
void TrainingLead::apply_effects(const LaunchNotes& notes) {
    const TrainingTracker::Effects effects = tracker().take_effects(notes.all());
    for (const UserLine& line : effects.lines) {
        tell_of_snapshots(line.level, line.text);
    }
    for (const TrainingNote& other : effects.to_amend) {
        if (const auto record = read_training_record(record_path(other.directory, other.history.key))) {
            write_training_record(other.directory, tracker().amended(*record, other));
        } else if (!record.error().is_missing) {
            warn_once_per_process("snapshots: " + record.error().message);
        }
    }
    const std::string& directory = tracker().note().directory;
    if (effects.writes_record) {
        is_record_unwritten_ = !write_training_record(directory, tracker().record());
    }
    for (const wire::TrainingKey key : effects.superseded) {
        if (const int error = os::remove_file(record_path(directory, key, wire::kFinishedSuffix))) {
            warn_once_per_process(concat({"snapshots: cannot remove the record of a finished training from ", directory,
                                          ": ", std::generic_category().message(error)}));
        }
    }
    for (const TrainingNote& note : effects.notes) {
        notes.put(session_.world.generation, note);
    }
}

// The disk may recover, and a new launch finds snapshots only through their record. A disk that takes long to fail must
// not stall each snapshot.
void TrainingLead::retry_record() {
    if (is_record_unwritten_ && (next_retry_.passed() || worker::is_stop_near())) {
        const worker::Deadline slow(std::chrono::seconds(1));
        is_record_unwritten_ = !write_training_record(tracker().note().directory, tracker().record());
        next_retry_ = worker::Deadline(std::chrono::minutes(slow.passed() ? 5 : 0));
    }
}

}  // namespace ddl::state
