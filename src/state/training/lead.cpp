#include "state/training/lead.hpp"

#include <unistd.h>

#include <algorithm>
#include <cerrno>
#include <chrono>
#include <map>
#include <mutex>
#include <utility>

#include "base/concat.hpp"
#include "state/engine/session.hpp"
#include "state/format/checksum.hpp"
#include "state/training/directory.hpp"
#include "worker/agent_notes.hpp"
#include "worker/quiet_thread.hpp"

namespace ddl::state {

DDL_FIELDS(LaunchedTraining, series, directory, identity_digest, arguments_digest, call, order, history)

namespace {

constexpr std::string_view kTrainingNotePrefix = "training/";

// The first round draws the id. It travels as a checkpoint mark, which agents of every release pass on.
std::uint64_t id_of_launch(std::uint64_t generation) {
    const AgentMemory marks("/ddlaunch/launch", generation);
    std::uint64_t id = marks.get_mark({}).training;
    if (id == 0) {
        id = random_word() | 1U;
        marks.put_mark({.generation = generation, .training = id});
    }
    return id;
}

// How many trainings of this kind the process has opened before in this round.
std::uint64_t next_order(std::uint64_t generation, std::uint64_t kind) {
    static std::mutex mutex;
    static std::map<std::pair<std::uint64_t, std::uint64_t>, std::uint64_t> counts;
    const std::lock_guard lock(mutex);
    return counts[{generation, kind}]++;
}

std::uint64_t unix_time_in_ms() {
    return static_cast<std::uint64_t>(std::chrono::system_clock::now().time_since_epoch() /
                                      std::chrono::milliseconds(1));
}

std::string record_path(const std::string& directory, wire::TrainingKey key, std::string_view suffix) {
    return concat({directory, "/", wire::training_name(key), suffix});
}

}  // namespace

TrainingLead::TrainingLead(std::uint64_t generation, std::string directory, const std::string& identity,
                           ProgramFacts program)
    : generation_(generation),
      program_(std::move(program)),
      request_{.description = describe_launch(program_, identity),
               .directory = directory,
               .mode = resume_mode_of_launch(),
               .ignores_other_tasks = are_array_tasks_separate(),
               .has_loaded_checkpoint = program_.has_loaded_checkpoint,
               .digest_of = digest_of_file,
               .names_a_path = names_a_path},
      launched_{.directory = std::move(directory), .call = program_.call},
      record_{request_.description} {
    launched_.identity_digest =
        checksum_of(concat({program_.is_named_by_command ? "+" : "-", program_.model, "\n", identity}));
    launched_.arguments_digest = checksum_of(command_text(request_.description.arguments));
    launched_.order = next_order(generation, launched_.identity_digest);
}

TrainingDecision TrainingLead::decide() {
    const auto notes = worker::notes_with_prefix(kTrainingNotePrefix);
    has_notes_ = notes.has_value();
    request_.launch = wire::LaunchId{id_of_launch(generation_)};
    request_.is_first_of_launch = !notes || notes->empty();
    if (!request_.is_first_of_launch) {
        const wire::JobNote& last = *std::ranges::max_element(
            *notes, {}, [](const wire::JobNote& note) { return std::pair(note.generation, note.sequence); });
        predecessor_ = last.generation == generation_ ? wire::decode_fields<LaunchedTraining>(last.text) : std::nullopt;
    }
    const std::optional<LaunchedTraining> known = notes ? find_restarted(*notes) : std::nullopt;
    TrainingDecision decision = known ? restart(*known) : start_launch();
    decision.key = record_.history.key;
    decision.launch = record_.history.launch = request_.launch;
    decision.series = launched_.series;
    return decision;
}

// A restarted program may have another directory or other arguments. It is then matched only to a training that had not
// ended; otherwise it may be the job's next training.
std::optional<LaunchedTraining> TrainingLead::find_restarted(const std::vector<wire::JobNote>& notes) const {
    std::optional<LaunchedTraining> best;
    int best_likeness = -1;
    for (const wire::JobNote& note : notes) {
        const auto known = wire::decode_fields<LaunchedTraining>(note.text);
        if (!known || known->identity_digest != launched_.identity_digest || note.generation >= generation_) {
            continue;
        }
        const bool is_in_place = known->directory == launched_.directory && known->call == launched_.call;
        const bool has_moved = known->order == launched_.order && request_.description.named_by != NamedBy::kDirectory;
        const bool has_same_arguments = known->arguments_digest == launched_.arguments_digest;
        const bool fits =
            (is_in_place && has_same_arguments) || ((is_in_place || has_moved) && !known->history.has_ended);
        const int likeness = (has_same_arguments ? 2 : 0) + (is_in_place ? 1 : 0);
        if (fits && likeness > best_likeness) {
            best = known;
            best_likeness = likeness;
        }
    }
    return best;
}

// The record may be missing: rank 0 may now be on a node with a disk of its own.
TrainingDecision TrainingLead::restart(const LaunchedTraining& known) {
    const bool has_moved = known.directory != launched_.directory;
    launched_ = known;
    const std::vector<StoredTraining> stored = read_stored().value_or(std::vector<StoredTraining>());
    if (const auto earlier =
            read_training_record(record_path(known.directory, known.history.key, wire::kRecordSuffix))) {
        continue_record(*earlier, stored);
        is_restart_with_record_ = true;
    }
    record_.history = known.history;
    return {.first_directory = has_moved ? known.directory : ""};
}

// Snapshots without a record are listed too if the rule of release 0.3.0 makes them this training's.
Result<std::vector<StoredTraining>> TrainingLead::read_stored() const {
    auto trainings = list_trainings(launched_.directory);
    if (!trainings) {
        return std::vector<StoredTraining>();  // the resume warns of that
    }
    std::optional<wire::TrainingKey> legacy_key;
    if (!program_.is_named_by_command) {
        legacy_key = wire::TrainingKey{checksum_of(request_.description.identity)};
    } else if (!program_.legacy_identity.empty()) {
        legacy_key = wire::TrainingKey{checksum_of(program_.legacy_identity)};
    }
    if (legacy_key && request_.description.named_by == NamedBy::kCommand) {
        trainings->try_emplace(*legacy_key);  // it may have nothing but the program's own checkpoints
    }
    std::vector<StoredTraining> stored;
    for (const auto& [key, files] : *trainings) {
        StoredTraining training{{request_.description, {.key = key}}, files.is_finished};
        if (!files.record.empty()) {
            const std::string path = concat({launched_.directory, "/", files.record});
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
        } else if (key != legacy_key || (files.parts.empty() && !program_.is_named_by_command)) {
            continue;
        }
        for (const wire::PartName& part : files.parts) {
            training.steps.insert(part.snapshot.step);
        }
        stored.push_back(std::move(training));
    }
    return stored;
}

// Whether a training has a living owner shows only when it is claimed. The choice is then made again.
TrainingDecision TrainingLead::start_launch() {
    Result<std::vector<StoredTraining>> stored = read_stored();
    if (!stored) {
        return {.error = stored.error().message + "; restore or remove that file, or start anew with --resume=never"};
    }
    for (;;) {
        const TrainingChoice choice = choose_training(*stored, request_);
        if (choice.kind == TrainingChoice::Kind::kRefused) {
            return {.error = choice.lines.front().text};
        }
        const wire::TrainingKey key =
            choice.continued != nullptr ? choice.continued->record.history.key : key_of_new_training(*stored, choice);
        std::optional<OwnerClaim> claim = has_notes_ && choice.kind != TrainingChoice::Kind::kFinished
                                              ? claim_training(launched_.directory, key, request_.launch)
                                              : OwnerClaim();
        if (claim) {
            claim_ = std::move(*claim);
            return accept(*stored, choice, key);
        }
        // Without a record, the owner has started at the same moment as this job.
        const auto owned = std::ranges::find(*stored, key, [](const auto& one) { return one.record.history.key; });
        StoredTraining& running =
            owned != stored->end() ? *owned : stored->emplace_back(StoredTraining{{request_.description, {key}}});
        running.is_running = true;
        running.is_finished = false;
    }
}

// Where it is free, the key follows from the description. So a launch whose rank 0 has an empty disk of its own still
// finds the parts on the other nodes.
wire::TrainingKey TrainingLead::key_of_new_training(const std::vector<StoredTraining>& stored,
                                                    const TrainingChoice& choice) const {
    Description stable = request_.description;
    stable.job.clear();
    stable.requeues = 0;
    if (stable.named_by == NamedBy::kIdentity && stable.array_task.empty()) {
        stable.arguments.clear();
    }
    const bool is_released_rule = !program_.is_named_by_command && stable.array_task.empty();
    const wire::TrainingKey key =
        wire::TrainingKey{checksum_of(is_released_rule ? stable.identity : encode_training_record({stable}))};
    const bool is_superseded = std::ranges::count(choice.superseded, key) > 0;
    const bool is_taken = std::ranges::any_of(stored, [key, is_superseded](const StoredTraining& one) {
        return one.record.history.key == key && (!is_superseded || !one.steps.empty());
    });
    return is_taken || request_.mode.kind == ResumeMode::Kind::kNever ? wire::TrainingKey{random_word()} : key;
}

TrainingDecision TrainingLead::accept(const std::vector<StoredTraining>& stored, const TrainingChoice& choice,
                                      wire::TrainingKey key) {
    for (const TrainingChoice::Line& line : choice.lines) {
        tell_of_snapshots(line.level, line.text);
    }
    is_new_ = choice.continued == nullptr;
    if (is_new_) {
        record_.history = {.key = key, .has_twin = choice.has_twin};
        superseded_ = choice.superseded;
    } else {
        is_of_release_0_3_ = choice.continued->record.history.launch == 0;
        continue_record(choice.continued->record, stored);
    }
    if (choice.goes_back) {
        step_to_go_back_to_ = request_.mode.step;
    }
    launched_.series = wire::SeriesId{checksum_of(concat({launched_.directory, "\n", std::to_string(key)}))};
    return {.is_finished = choice.kind == TrainingChoice::Kind::kFinished};
}

// A resumed program may read its own output, which must not count as settings.
void TrainingLead::continue_record(const TrainingRecord& earlier, const std::vector<StoredTraining>& stored) {
    Description& description = record_.description;
    description.outputs = earlier.description.outputs;
    std::erase_if(description.files,
                  [&earlier](const SourceFile& file) { return is_output_of(earlier.description, file); });
    for (const SourceFile& file : earlier.description.files) {  // modules that this process has not imported yet
        const bool is_known = std::ranges::count(description.files, file.path, &SourceFile::path) > 0 ||
                              std::ranges::count(description.files, file.module, &SourceFile::module) > 0;
        if (!file.module.empty() && !is_known && !file.digest.empty() && digest_of_file(file.path) == file.digest) {
            description.files.push_back(file);
        }
    }
    if (description.checkpoint.empty()) {
        description.checkpoint = earlier.description.checkpoint;
    }
    record_.history = earlier.history;
    record_.remarks = earlier.remarks;
    is_directory_used_by_others_ = std::ranges::any_of(stored, [this, &earlier](const StoredTraining& other) {
        const TrainingHistory& history = other.record.history;
        return history.used_at > earlier.history.used_at && history.launch != earlier.history.launch &&
               history.launch != request_.launch;
    });
}

void TrainingLead::on_resumed(const wire::SnapshotId& loaded, std::uint64_t run) {
    TrainingHistory& history = record_.history;
    if (step_to_go_back_to_) {
        history.abandoned_run = run - 1;
        history.went_back_run = loaded.run;
        history.went_back_to = loaded.step;
        history.has_ended = false;
    }
    history.resumes = !loaded ? 0 : loaded.step == history.resumed_step ? history.resumes + 1 : 1;
    history.resumed_step = loaded.step;
    history.used_at = unix_time_in_ms();
    has_resumed_ = true;
    // The disk may be busy with the last round's snapshot. A restart that has made progress does not wait behind that,
    // since its record has nothing new that decides what a later launch loads.
    const bool has_progressed = history.resumes == 1 && !step_to_go_back_to_;
    save(is_restart_with_record_ && has_progressed ? Writing::kInBackground : Writing::kAtOnce);
    mark_predecessor();
    for (const wire::TrainingKey key : superseded_) {
        ::unlink(record_path(launched_.directory, key, wire::kFinishedSuffix).c_str());
    }
}

void TrainingLead::mark_predecessor() const {
    if (!predecessor_ || !predecessor_->history.has_ended || predecessor_->series == launched_.series) {
        return;
    }
    const wire::TrainingKey key = predecessor_->history.key;
    if (auto record = read_training_record(record_path(predecessor_->directory, key, wire::kRecordSuffix))) {
        record->history.has_successor = true;
        static_cast<void>(write_training_record(predecessor_->directory, key, encode_training_record(*record)));
    }
}

void TrainingLead::on_ended() {
    record_.history.has_ended = true;
    save();
}

void TrainingLead::on_output(const std::string& path) {
    constexpr std::size_t kMaxOutputs = 200;
    Description& description = record_.description;
    const std::string output = path_in_record(path);
    const std::size_t removed = std::erase_if(
        description.files, [&output](const SourceFile& file) { return file.path == output && file.module.empty(); });
    const std::string pattern = output_pattern(output);
    const bool is_new =
        description.outputs.size() < kMaxOutputs && std::ranges::count(description.outputs, pattern) == 0;
    if (is_new) {
        description.outputs.push_back(pattern);
    }
    if (is_new || removed > 0) {
        save();
    }
}

// A file that is newer than this process may have been generated for it.
void TrainingLead::on_module(SourceFile module) {
    std::vector<SourceFile>& files = record_.description.files;
    module.path = path_in_record(module.path);
    if (std::ranges::count(files, module.path, &SourceFile::path) > 0 || is_newer_than_process(module.path)) {
        return;
    }
    module.digest = digest_of_file(module.path);
    if (!module.digest.empty()) {
        files.push_back(std::move(module));
        save();
    }
}

void TrainingLead::set_remarks(std::string remarks) {
    if (std::exchange(record_.remarks, std::move(remarks)) != record_.remarks) {
        save();
    }
}

// Nothing is written before the resume has succeeded, so a launch that is refused changes no file.
void TrainingLead::save(Writing writing) {
    if (!has_resumed_) {
        return;
    }
    launched_.history = record_.history;
    worker::put_note(generation_, concat({kTrainingNotePrefix, std::to_string(launched_.series)}),
                     wire::encode_fields(launched_));
    const auto write = [this, directory = launched_.directory, key = record_.history.key,
                        text = encode_training_record(record_)] {
        const Result<void> written = write_training_record(directory, key, text);
        if (!written && !std::exchange(has_warned_, true)) {
            warn_of_snapshots(concat({"cannot write the training's record to ", directory, ": ",
                                      written.error().message, "; a new launch may not recognise this training"}));
        }
    };
    await_save();
    if (writing == Writing::kInBackground) {
        writer_ = worker::start_quiet_thread(write);
    } else {
        write();
    }
}

void TrainingLead::await_save() {
    if (writer_.joinable()) {
        writer_.join();
    }
}

TrainingLead::~TrainingLead() {
    await_save();
}

}  // namespace ddl::state
