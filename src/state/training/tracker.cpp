#include "state/training/tracker.hpp"

#include <algorithm>
#include <optional>
#include <tuple>
#include <utility>

#include "base/concat.hpp"
#include "state/format/checksum.hpp"
#include "state/training/arguments.hpp"

namespace ddl::state {
namespace {

// A folder is suggested first, because a program under --snapshots has no call to which to pass an identity.
constexpr char kAdvice[] =
    "give each training an output folder of its own that stays the same at each start, or its own `identity`";

bool is_over(const TrainingNote& note) {
    return note.history.has_ended || note.profile.was_left;
}

// Whether `one` is more up to date than `other`, where both are copies of the same training's record. A replaced node
// misses the end of the training, yet its copy may show a later use than the finished record does. So a finished copy
// wins, unless a later launch has continued the training and not ended it.
bool is_later_copy(const StoredTraining& one, const StoredTraining& other) {
    if (one.is_finished != other.is_finished) {
        const TrainingHistory& finished = (one.is_finished ? one : other).record.history;
        const TrainingHistory& open = (one.is_finished ? other : one).record.history;
        const bool has_gone_on = open.launch != finished.launch && open.used_at > finished.used_at && !open.has_ended;
        return one.is_finished != has_gone_on;
    }
    const auto recency = [](const TrainingRecord& record) {
        return std::tuple(record.history.used_at, record.history.has_ended, record.profile.has_siblings);
    };
    return recency(one.record) > recency(other.record);
}

}  // namespace

TrainingTracker::TrainingTracker(ChoiceRequest request, std::uint64_t generation, std::vector<TrainingNote> launch)
    : request_(std::move(request)),
      launch_(std::move(launch)),
      note_{.directory = request_.directory,
            .name = checksum_of(concat({request_.is_byte_interface ? "-" : "+", request_.description.identity})),
            .model = checksum_of(request_.description.model)},
      record_{.description = recorded_description(request_.description),
              .profile = request_.profile,
              .origin = request_.origin} {
    for (const TrainingNote& other : launch_) {
        if (other.is_withdrawn) {
            withdrawn_keys_.insert(other.history.key);
            next_use_ = std::max(next_use_, other.history.used_at + 1);
        }
    }
    // Drop the notes of trainings that were withdrawn, or whose round ended during the resume. They are chosen again.
    std::erase_if(launch_, [generation](const TrainingNote& note) {
        return note.is_withdrawn || (!note.has_started && note.generation < generation);
    });
    const bool has_trained = !std::ranges::all_of(launch_, &TrainingNote::was_over);
    request_.is_first_of_launch = launch_.empty();
    request_.may_refuse = !has_trained && withdrawn_keys_.empty();
    request_.may_restart_for_seed = request_.may_restart_for_seed && !has_trained;
    for (const TrainingNote& other : launch_) {
        request_.named_command = std::max(request_.named_command, other.named_command);
        if (other.generation >= generation && !request_.is_byte_interface) {
            request_.has_program_begun |= other.profile.command_digest == request_.profile.command_digest;
            request_.has_begun_anew |= other.first_generation >= generation && !other.is_inherited;
            has_round_trained_ |= !other.was_over;
        }
    }
    note_.generation = note_.first_generation = generation;
    if (const TrainingNote* const restarted = find_restarted()) {
        is_restart_ = true;
        note_ = *restarted;
        note_.generation = generation;
    }
    for (const TrainingNote& other : launch_) {
        if (is_in_same_directory(other)) {
            keys_in_directory_.insert(other.history.key);
            request_.latest_use = std::max(request_.latest_use, other.history.used_at);
        }
    }
}

// Returns the note of the training from an earlier round that this call reopens, or null if there is none.
const TrainingNote* TrainingTracker::find_restarted() const {
    const bool has_identity = !request_.description.identity.empty();
    // The class Snapshots shows no opening state, so only its identity or its folder tells its trainings apart.
    const bool needs_directory = request_.is_byte_interface && !has_identity;
    std::vector<const TrainingNote*> notes;
    std::vector<EarlierTraining> trainings;
    bool is_any_interrupted = false;
    for (const TrainingNote& known : launch_) {
        const bool is_earlier = known.generation < note_.generation;
        is_any_interrupted |= is_earlier && !is_over(known);
        if (is_earlier && known.name == note_.name && known.model == note_.model &&
            (!needs_directory || known.directory == note_.directory)) {
            notes.push_back(&known);
            trainings.push_back({known.profile, is_over(known), known.generation, known.history.used_at});
        }
    }
    // The launch's only training goes on whatever its data and its weights are. A script may adapt the rest to the
    // world size.
    if (notes.size() == 1 && std::ranges::count(launch_, note_.name, &TrainingNote::name) == 1 && !is_over(*notes[0])) {
        const Profile& earlier = notes[0]->profile;
        const bool may_differ = request_.takes_edits || earlier.world_size != request_.profile.world_size;
        const bool is_equal = (differing_parts(earlier, request_.profile) & (kShapes | kOptimizer)) == 0;
        return may_differ || is_equal ? notes[0] : nullptr;
    }
    const OpeningCall call{request_.profile, has_identity || needs_directory,
                           is_any_interrupted && !request_.has_begun_anew};
    const std::optional<std::size_t> found = find_reopened(trainings, call);
    return found ? notes[*found] : nullptr;
}

// Whether the other training uses this call's directory, which may have several paths.
bool TrainingTracker::is_in_same_directory(const TrainingNote& other) const {
    return other.directory == note_.directory || other.profile.folder_digest == request_.profile.folder_digest;
}

bool TrainingTracker::has_opened(wire::TrainingKey key) const {
    return std::ranges::any_of(launch_, [key](const TrainingNote& note) { return note.history.key == key; });
}

bool TrainingTracker::is_of_this_launch(wire::TrainingKey key, wire::LaunchId written_by) const {
    return (!request_.is_byte_interface && keys_in_directory_.contains(key)) ||
           (written_by == request_.launch && withdrawn_keys_.contains(key) && !keys_in_directory_.contains(key));
}

void TrainingTracker::continue_restarted(const TrainingRecord& earlier, const std::vector<StoredTraining>& stored,
                                         bool has_exited) {
    // A program may leave its training at a limit of time or memory, and exit in order to be restarted.
    note_.profile.was_left = note_.profile.was_left && (!has_exited || note_.history.has_successor);
    record_.history = note_.history;
    if (earlier.history.launch != 0) {
        record_.description.declared_name = earlier.description.declared_name;
    }
    const StateParts differing = differing_parts(note_.profile, request_.profile) & (kOptimizer | kData);
    const bool has_new_folder = note_.profile.folder_digest != request_.profile.folder_digest;
    if ((differing != 0 || has_new_folder) && (note_.is_recorded || note_.is_inherited) &&
        request_.description.identity.empty()) {
        lines_.push_back({LogLevel::kWarning,
                          {.what = concat({"continuing the training in ", note_.directory, ", although ",
                                           differing != 0 ? difference_text(differing) : "it now has another folder"}),
                           .outcome = has_new_folder ? "its results are split between the two folders" : ""}});
    }
    continue_record(earlier, note_.profile);
    expected_groups_ = request_.takes_edits ? 0 : expected_groups_;
    look_at_other_users(stored);
    on_disk_ = earlier;
}

void TrainingTracker::add_records_of_other_nodes(std::vector<StoredTraining>& stored,
                                                 const std::vector<StoredTraining>& copies) {
    has_separate_disks_ = !copies.empty();
    for (const StoredTraining& copy : copies) {
        const wire::TrainingKey key = copy.record.history.key;
        const auto known = std::ranges::find(stored, key, [](const auto& one) { return one.record.history.key; });
        if (is_of_this_launch(key, copy.record.history.launch)) {
            continue;
        }
        if (known != stored.end()) {
            const bool was_aborted = known->was_aborted && known->record.history.launch == copy.record.history.launch;
            std::set<std::uint64_t> steps = known->steps;
            const bool are_alike = known->is_finished == copy.is_finished;
            *known = is_later_copy(copy, *known) ? copy : *known;
            known->was_aborted = known->was_aborted || was_aborted;
            // Merge the steps only if both copies agree on whether the training has finished. A node that missed the
            // end still has snapshots that the rest of the job has removed.
            if (are_alike) {
                known->steps.merge(steps);
                known->steps.insert(copy.steps.begin(), copy.steps.end());
            }
        } else {
            stored.push_back(copy);
        }
    }
}

// A new training's key is derived from its description, so that jobs which start at the same moment notice each other,
// and a launch finds the snapshot parts on a node that joins later. The key is `random` under --resume=never, and for
// siblings, which may share a description. The run after a finished training gets another key, because a node that
// missed the end still has the old parts.
wire::TrainingKey TrainingTracker::key_for(const TrainingChoice& choice, const std::vector<StoredTraining>& stored,
                                           wire::TrainingKey random) const {
    if (choice.subject != nullptr) {
        return choice.subject->record.history.key;
    }
    const Description& now = record_.description;
    const bool is_declared = !now.identity.empty() || !now.declared_name.empty();
    Description stable{.identity = now.identity,
                       .declared_name = now.declared_name,
                       .model = now.model,
                       .checkpoint = now.checkpoint,
                       .arguments = is_declared ? std::vector<std::string>() : now.arguments,
                       .files = now.files,
                       .array_task = now.array_task};
    for (const Variable& variable : request_.origin.variables) {
        if (variable.value_digest != 0) {
            stable.arguments.push_back(variable.name + std::to_string(variable.value_digest));
        }
    }
    wire::TrainingKey key{checksum_of(encode_training_record({stable, {.key = choice.predecessor}}))};
    while (std::ranges::count(stored, key, [](const auto& one) { return one.record.history.key; }) > 0) {
        key = wire::TrainingKey{checksum_of(wire::training_name(key))};
    }
    const bool has_siblings =
        choice.has_siblings || std::ranges::any_of(launch_, [this](const TrainingNote& other) {
            return other.name == note_.name && other.generation >= note_.generation && !request_.is_byte_interface;
        });
    const bool is_taken = is_of_this_launch(key, request_.launch);
    return has_siblings || is_taken || request_.mode.kind == ResumeMode::Kind::kNever ? random : key;
}

void TrainingTracker::accept(const TrainingChoice& choice, const std::vector<StoredTraining>& stored,
                             wire::TrainingKey key) {
    lines_ = choice.lines;
    goes_back_ = choice.goes_back;
    // If the nodes have separate disks, a new training keeps the finished records. They are the only evidence that an
    // unfinished copy on a replaced node is out of date.
    if (!has_separate_disks_) {
        superseded_ = choice.superseded;
    }
    note_.series = wire::SeriesId{checksum_of(concat({note_.directory, "\n", std::to_string(key)}))};
    note_.is_record_stale = note_.is_inherited = choice.subject != nullptr;
    if (choice.subject != nullptr) {
        const TrainingRecord& earlier = choice.subject->record;
        record_.history = earlier.history;
        record_.history.has_ended = earlier.history.has_ended && !goes_back_;
        is_of_release_0_3_ = earlier.history.launch == 0;
        if (wire::training_name(key) == record_.description.declared_name) {
            note_.named_command = digest_of_command(earlier.description);
        }
        // A --name that has a training's key is no new name for that training.
        record_.description.declared_name = earlier.description.declared_name;
        Profile profile = earlier.profile;
        profile.was_left = profile.was_left && earlier.history.has_successor;
        continue_record(earlier, profile);
        expected_groups_ = choice.accepts_change ? 0 : expected_groups_;
        // The same command must find an accepted change accepted, even if this launch ends before its first snapshot.
        records_at_resume_ = is_of_release_0_3_ || (choice.accepts_change && !note_.was_over &&
                                                    request_.mode.kind == ResumeMode::Kind::kLatest);
        // Releases up to 0.6.0 did not count the minutes, so their training may be a long one.
        minutes_at_resume_ = !earlier.profile.keeps_seed && !choice.subject->steps.empty() ? kFirstMinutes : 0;
    } else {
        record_.history = {.key = key};
        record_.profile.has_siblings = choice.has_siblings;
        warn_of_training_before_restart();
    }
    look_at_other_users(stored);
    record_.history.launch = request_.launch;
    record_.history.given_up_before = choice.given_up_before;
}

// Carries over to this call's record what only the earlier record knows.
void TrainingTracker::continue_record(const TrainingRecord& earlier, const Profile& profile) {
    Description& description = record_.description;
    for (const std::string& output : std::exchange(description.outputs, earlier.description.outputs)) {
        add_output(description, output);
    }
    // A resumed program may read files that it wrote earlier, and may not have imported all its modules yet.
    std::erase_if(description.files,
                  [&earlier](const SourceFile& file) { return is_output_of(earlier.description, file); });
    for (const SourceFile& file : earlier.description.files) {
        const bool is_known = std::ranges::count(description.files, file.path, &SourceFile::path) > 0 ||
                              std::ranges::count(description.files, file.module, &SourceFile::module) > 0;
        if (!file.module.empty() && !is_known && has_same_content(file, request_.with_digests(file))) {
            description.files.push_back(file);
        }
    }
    description.checkpoint = description.checkpoint.empty() ? earlier.description.checkpoint : description.checkpoint;
    record_.remarks = earlier.remarks;
    for (const Variable& variable : earlier.origin.variables) {
        on_variable(variable.name);
    }
    record_.profile = continued_profile(profile, request_.profile);
    expected_groups_ = profile.world_size == request_.profile.world_size ? profile.opening.groups : 0;
    note_.was_over = record_.history.has_ended || record_.profile.was_left;
}

// Compares this training's last use with those of the others. An equal number means that two have run side by side.
void TrainingTracker::look_at_other_users(const std::vector<StoredTraining>& stored) {
    const auto look_at = [this](const TrainingHistory& other, bool is_in_directory) {
        next_use_ = std::max({next_use_, other.used_at + 1, other.given_up_before});
        const bool is_later = other.key != record_.history.key && other.used_at >= record_.history.used_at;
        is_directory_used_by_others_ |= !is_new() && is_in_directory && is_later && other.used_at > 0;
    };
    for (const StoredTraining& other : stored) {
        look_at(other.record.history, true);
    }
    for (const TrainingNote& other : launch_) {
        look_at(other.history, is_in_same_directory(other));
        // An edit would give up all trainings of the program, so their times count together.
        minutes_at_resume_ = std::max(minutes_at_resume_, other.history.minutes);
    }
    minutes_at_resume_ = std::max(minutes_at_resume_, record_.history.minutes);
}

// Says why a training starts from its beginning although one from before the restart has saved state. Once the round
// trains, only a training that looks just like this call is worth a warning.
void TrainingTracker::warn_of_training_before_restart() {
    const Profile& now = request_.profile;
    const TrainingNote* passed = nullptr;
    for (const TrainingNote& other : launch_) {
        const bool has_state = other.generation < note_.generation && (other.is_recorded || other.is_inherited);
        const bool is_alike = is_same_place(other.profile, now) && differing_parts(other.profile, now) == 0;
        if (other.name == note_.name && has_state && (!request_.is_byte_interface || is_in_same_directory(other)) &&
            (is_alike || (!has_round_trained_ && (passed == nullptr || !is_over(other))))) {
            passed = &other;
        }
    }
    if (passed == nullptr) {
        return;
    }
    std::string why = passed->model != note_.model ? "its model has other parameters"
                                                   : difference_text(differing_parts(passed->profile, now));
    why = why.empty() ? "ddlaunch cannot tell it from the program's other trainings" : why;
    lines_.push_back({LogLevel::kWarning,
                      {.what = concat({"starting a new training in ", note_.directory,
                                       ", and continuing none from before the restart"}),
                       .why = why,
                       .remedy = concat({"to resume after a restart, ", kAdvice})}});
}

void TrainingTracker::restrict(ResumeRules& rules) const {
    const TrainingHistory& history = record_.history;
    rules.exact_step = goes_back_ ? std::optional(request_.mode.step) : std::nullopt;
    rules.abandoned_run = history.abandoned_run;
    rules.went_back_run = history.went_back_run;
    rules.went_back_to = history.went_back_to;
    rules.has_ended = history.has_ended;
    // Up to release 0.6.0, all trainings of the class Snapshots without an identity had the same key.
    rules.is_key_unique = history.key != checksum_of("") && !record_.profile.has_siblings;
    rules.must_resume = note_.is_inherited && request_.may_refuse;
    rules.must_have_snapshots = history.must_have_snapshots();
    rules.has_late_nodes = !withdrawn_keys_.empty();
    rules.is_new_training = !note_.is_inherited;
}

void TrainingTracker::on_resumed(const ResumeTask& task) {
    TrainingHistory& history = record_.history;
    const wire::SnapshotId& loaded = task.chosen;
    if (goes_back_) {
        history.abandoned_run = task.next.run - 1;
        history.went_back_run = loaded.run;
        history.went_back_to = loaded.step;
    }
    history.resumes = !loaded ? 0 : loaded.step == history.resumed_step ? history.resumes + 1 : 1;
    history.resumed_step = loaded.step;
    if (!note_.was_over || request_.is_byte_interface) {
        history.used_at = next_use_;
    }
    note_.has_started = true;
    has_resumed_ = is_note_due_ = true;
    // A training of release 0.3.0 needs its record at once, because the caller is about to remove the description file
    // that 0.3.0 used instead.
    has_progress_ = records_at_resume_;
}

void TrainingTracker::on_output(const std::string& path) {
    add_output(record_.description, path);
}

void TrainingTracker::on_variable(const std::string& name) {
    std::vector<Variable>& variables = record_.origin.variables;
    if (may_be_setting(name) && std::ranges::count(variables, name, &Variable::name) == 0) {
        variables.push_back({name, request_.digest_of_variable(name)});
    }
}

bool TrainingTracker::on_groups(std::uint64_t groups) {
    if (differ(expected_groups_, groups) && (note_.is_recorded || note_.is_inherited)) {
        return false;
    }
    record_.profile.opening.groups = groups;
    is_note_due_ = true;
    return true;
}

void TrainingTracker::on_minutes(std::uint64_t minutes_since_resume) {
    record_.history.minutes = std::min(minutes_at_resume_ + minutes_since_resume, kFirstMinutes);
}

void TrainingTracker::on_snapshot() {
    if (!std::exchange(has_progress_, true)) {
        is_note_due_ = true;
        record_.history.has_ended = record_.history.has_ended && request_.is_byte_interface;
    }
}

void TrainingTracker::on_finish() {
    if (has_resumed_ && !std::exchange(record_.history.has_ended, true)) {
        has_progress_ = is_note_due_ = true;
    }
}

void TrainingTracker::on_leave() {
    if (has_resumed_) {
        record_.profile.was_left = is_note_due_ = true;
    }
}

// Only a training without an identity or a seed needs this fact (recognition.cpp), and the others save the write.
void TrainingTracker::on_close() {
    const bool is_needed = request_.description.identity.empty() && record_.profile.opening.weights_seed == 0 &&
                           !request_.is_byte_interface;
    record_.profile.was_closed |= is_needed && record_.history.has_ended;
}

// What each restart changes, such as the count of resumes, is no reason to write the record again, because the disk may
// still be busy with the last snapshot.
bool TrainingTracker::is_record_due() const {
    if (!has_resumed_ || !note_.is_recorded) {
        return has_resumed_ && has_progress_;
    }
    const auto lasting = [](const TrainingRecord& one) {
        return std::tie(one.description, one.remarks, one.history.minutes, one.history.has_ended,
                        one.profile.has_siblings, one.profile.was_left, one.profile.was_closed);
    };
    return note_.is_record_stale || lasting(record_) != lasting(on_disk_) ||
           (differing_parts(record_.profile, on_disk_.profile) & ~kWeights) != 0;
}

// Records in this training and in `other`, which belongs to the same launch, that they follow each other or share a
// directory. Returns whether `other` has changed.
bool TrainingTracker::introduce_to(TrainingNote& other) {
    const bool is_of_this_round = other.generation >= note_.generation;
    const bool gets_successor = is_of_this_round && is_over(other) && !std::exchange(other.history.has_successor, true);
    const bool is_alike = differing_parts(record_.profile, other.profile) == 0 &&
                          is_same_place(record_.profile, other.profile) && other.model == note_.model;
    // A like training of an earlier round may be the one that this training repeats.
    const bool is_sibling = other.name == note_.name && is_in_same_directory(other) &&
                            (is_of_this_round || (other.has_started && (!is_alike || other.profile.has_siblings)));
    if (!is_sibling || (is_alike && request_.is_byte_interface)) {
        return gets_successor;
    }
    const bool is_told_apart = !is_alike || differ(record_.profile.opening.numbers, other.profile.opening.numbers) ||
                               (record_.profile.opening.weights_seed != 0 &&
                                differ(record_.profile.opening.weights, other.profile.opening.weights));
    record_.profile.has_siblings = true;
    const bool is_first_sibling = !std::exchange(other.profile.has_siblings, true);
    if (is_first_sibling && is_of_this_round && !is_told_apart) {
        lines_.push_back(
            {LogLevel::kWarning,
             {.what = concat({"two trainings in ", note_.directory, " will start from the beginning after a failure"}),
              .why = "they look alike, so ddlaunch cannot tell whose snapshot is whose",
              .remedy = kAdvice}});
    }
    return gets_successor || is_first_sibling;
}

TrainingTracker::Effects TrainingTracker::take_effects(std::vector<TrainingNote> launch) {
    Effects effects;
    const bool may_amend = has_progress_ || std::ranges::any_of(launch, &TrainingNote::is_recorded);
    for (TrainingNote& known : launch) {
        // This is the training's own note. Take over what siblings that were opened later have added to it.
        if (known.series == note_.series) {
            record_.profile.has_siblings |= known.profile.has_siblings;
            record_.history.has_successor = record_.history.has_successor || known.history.has_successor;
            continue;
        }
        const bool has_changed = !is_introduced_ && !known.is_withdrawn && introduce_to(known);
        const bool is_stale = (has_changed || known.is_record_stale) && known.has_started;
        known.is_record_stale = is_stale && !may_amend;
        if (is_stale && may_amend) {
            effects.to_amend.push_back(known);
        }
        if (has_changed || (is_stale && may_amend)) {
            effects.notes.push_back(known);
        }
    }
    if (is_record_due()) {
        effects.writes_record = note_.is_recorded = true;
        note_.is_record_stale = false;
        on_disk_ = record_;
        effects.superseded = std::exchange(superseded_, {});
    }
    note_.history = record_.history;
    note_.profile = record_.profile;
    effects.notes.push_back(note_);
    effects.lines = std::exchange(lines_, {});
    is_introduced_ = true;
    is_note_due_ = false;
    return effects;
}

// Returns the record of another training of this launch, updated from its note. If an earlier launch wrote the record,
// as for a completed stage that this launch has skipped, it also gets this launch's arguments, variables and files.
TrainingRecord TrainingTracker::amended(TrainingRecord record, const TrainingNote& note) const {
    const Description& now = record_.description;
    if (record.history.launch != request_.launch && note.profile.command_digest == record_.profile.command_digest) {
        record.description.arguments = now.arguments;
        record.description.job = now.job;
        record.description.job_step = now.job_step;
        record.description.requeues = now.requeues;
        record.description.array_task = now.array_task;
        record.description.host = now.host;
        record.description.quoted_hosts = now.quoted_hosts;
        for (Variable& variable : record.origin.variables) {
            variable.value_digest = request_.digest_of_variable(variable.name);
        }
    }
    if (record.history.launch != request_.launch) {
        for (SourceFile& file : record.description.files) {
            const auto present = std::ranges::find(now.files, file.path, &SourceFile::path);
            file = present != now.files.end() ? *present : file;
        }
    }
    record.history = note.history;
    record.profile = note.profile;
    return record;
}

}  // namespace ddl::state
