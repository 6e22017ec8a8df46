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

// A separate folder is suggested first, because a program under --snapshots has no call to which to pass an identity.
constexpr char kAdvice[] =
    "give each training its own output folder, or a name (`identity=` in ddlaunch.train, fit or Training)";

bool is_over(const TrainingNote& note) {
    return note.history.has_ended || note.profile.was_left;
}

bool is_same_command(const Profile& one, const Profile& other) {
    return (differing_traits(one, other) & trait_set(Trait::kArguments)) == 0;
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
        return std::tuple(record.history.used_at, record.history.has_ended, record.profile.distinctions.size());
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
              .profile = request_.call.profile,
              .origin = request_.origin} {
    for (const TrainingNote& other : launch_) {
        if (other.is_withdrawn) {
            withdrawn_keys_.insert(other.history.key);
        }
    }
    // Drop the notes of trainings that were withdrawn, or whose round ended during the resume. They are chosen again.
    std::erase_if(launch_, [generation](const TrainingNote& note) {
        return note.is_withdrawn || (!note.has_started && note.generation < generation);
    });
    OpeningCall& call = request_.call;
    const bool has_trained = !std::ranges::all_of(launch_, &TrainingNote::was_over);
    request_.is_first_of_launch = launch_.empty();
    request_.may_refuse = !has_trained && withdrawn_keys_.empty();
    request_.may_restart_for_seed = request_.may_restart_for_seed && !has_trained;
    for (const TrainingNote& other : launch_) {
        if (other.generation < generation || request_.is_byte_interface) {
            continue;
        }
        request_.has_program_begun = request_.has_program_begun || is_same_command(other.profile, call.profile);
        if (other.name == note_.name) {
            call.siblings.push_back(other.profile);
            call.follows_steps = call.follows_steps || !other.was_over;
            const bool is_in_same_place = (differing_traits(other.profile, call.profile) & kPlaceTraits) == 0;
            request_.calls_in_same_place += is_in_same_place && other.model == note_.model ? 1 : 0;
        }
    }
    note_.generation = generation;
    if (const TrainingNote* const restarted = find_restarted()) {
        is_restart_ = true;
        note_ = *restarted;
        note_.generation = generation;
        // This start has saved nothing, and a later round has begun another, which the call may be passing over.
        const auto is_later_start = [restarted, generation](const TrainingNote& other) {
            return other.name == restarted->name && other.is_recorded && !is_over(other) &&
                   other.generation > restarted->generation && other.generation < generation;
        };
        if (!note_.is_recorded && !note_.is_inherited && std::ranges::any_of(launch_, is_later_start)) {
            warn_of_passed_sibling();
        }
    }
    for (const TrainingNote& other : launch_) {
        if (is_in_same_directory(other)) {
            keys_in_directory_.insert(other.history.key);
            request_.latest_use = std::max(request_.latest_use, other.history.used_at);
        }
    }
}

// Returns the note of the training from an earlier round that this call reopens, or null if there is none. If a
// training had to be repeated, its latest start counts.
const TrainingNote* TrainingTracker::find_restarted() const {
    const auto rank = [this](const TrainingNote& known) {
        const TraitSet differing = differing_traits(known.profile, request_.call.profile);
        return std::pair((differing & (kInputTraits | kPlaceTraits)) == 0, known.history.used_at);
    };
    const bool needs_directory = request_.is_byte_interface && !request_.call.has_identity;
    const TrainingNote* best = nullptr;
    for (const TrainingNote& known : launch_) {
        const bool is_candidate = known.generation < note_.generation && known.name == note_.name &&
                                  known.model == note_.model &&
                                  (!needs_directory || known.directory == note_.directory);
        if (is_candidate && (best == nullptr || rank(known) > rank(*best)) &&
            doubt_about(known.profile, known.history.has_ended, request_.call, Occasion::kRestart).empty()) {
            best = &known;
        }
    }
    return best;
}

// Whether the other training uses this call's directory. One directory may have several paths, so an equal directory
// trait counts too.
bool TrainingTracker::is_in_same_directory(const TrainingNote& other) const {
    return other.directory == note_.directory ||
           (differing_traits(other.profile, request_.call.profile) & trait_set(Trait::kDirectory)) == 0;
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
    continue_record(earlier, note_.profile);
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
    Description stable{.identity = now.identity,
                       .model = now.model,
                       .checkpoint = now.checkpoint,
                       .arguments = now.identity.empty() ? now.arguments : std::vector<std::string>(),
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
    const bool has_siblings = !request_.call.siblings.empty() || !choice.profile.distinctions.empty();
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
        continue_record(earlier, choice.profile);
        // Releases up to 0.6.0 did not count the minutes, so their training may be a long one.
        minutes_at_resume_ = is_before_0_7(earlier.profile) && !choice.subject->steps.empty() ? kFirstMinutes : 0;
    } else {
        record_.history = {.key = key};
        record_.profile.distinctions = choice.profile.distinctions;
        warn_of_passed_sibling();
    }
    look_at_other_users(stored);
    record_.history.launch = request_.launch;
    record_.history.given_up_before = choice.given_up_before;
}

// Carries over to this call's record what only the earlier record knows.
void TrainingTracker::continue_record(const TrainingRecord& earlier, Profile profile) {
    Description& description = record_.description;
    description.outputs = earlier.description.outputs;
    // A resumed program may read files that it wrote earlier, and may not have imported all its modules yet.
    std::erase_if(description.files,
                  [&earlier](const SourceFile& file) { return is_output_of(earlier.description, file); });
    for (const SourceFile& file : earlier.description.files) {
        const bool is_known = std::ranges::count(description.files, file.path, &SourceFile::path) > 0 ||
                              std::ranges::count(description.files, file.module, &SourceFile::module) > 0;
        if (!file.module.empty() && !is_known && !file.digest.empty() && request_.digest_of(file.path) == file.digest) {
            description.files.push_back(file);
        }
    }
    description.checkpoint = description.checkpoint.empty() ? earlier.description.checkpoint : description.checkpoint;
    record_.remarks = earlier.remarks;
    for (const Variable& variable : earlier.origin.variables) {
        on_variable(variable.name);
    }

    const OpeningCall& call = request_.call;
    const TraitSet differing =
        differing_traits(profile, call.profile) & trait_set(Trait::kData, Trait::kSettings, Trait::kDirectory);
    const bool has_state = note_.is_recorded || note_.is_inherited;
    if (differing != 0 && has_state && lines_.empty() && !call.has_identity && !call.has_outlived_round) {
        const bool has_new_folder = (differing & trait_set(Trait::kDirectory)) != 0;
        lines_.push_back({LogLevel::kWarning,
                          {.what = concat({"continuing the training in ", note_.directory, ", although ",
                                           difference_text(differing)}),
                           .outcome = has_new_folder ? "its results are split between the two folders" : ""}});
    }
    // If this process does not have its initial state, keep the traits that a new process would build again.
    std::vector<std::uint64_t> traits = call.profile.traits;
    if ((call.has_outlived_round || call.has_loaded_checkpoint) && profile.traits.size() == kTraitCount) {
        for (const Trait trait : {Trait::kTensors, Trait::kValues, Trait::kSeed}) {
            traits[static_cast<std::size_t>(trait)] = profile.traits[static_cast<std::size_t>(trait)];
        }
        record_.origin.fresh_state = earlier.origin.fresh_state;
    }
    profile.traits = std::move(traits);
    profile.world_size = call.profile.world_size;
    record_.profile = std::move(profile);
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
// trains, only a training in this call's place is worth a warning, and for a further call there only one with its
// inputs.
void TrainingTracker::warn_of_passed_sibling() {
    const OpeningCall& call = request_.call;
    const TraitSet compared = kPlaceTraits | (request_.calls_in_same_place > 0 ? kInputTraits : 0);
    const auto is_similar = [&call, compared](const TrainingNote& other) {
        return (differing_traits(other.profile, call.profile) & compared) == 0;
    };
    const TrainingNote* passed = nullptr;
    for (const TrainingNote& other : launch_) {
        const bool has_state = other.generation < note_.generation && (other.is_recorded || other.is_inherited);
        if (other.name == note_.name && has_state && (!request_.is_byte_interface || is_in_same_directory(other)) &&
            (is_similar(other) || (!call.follows_steps && passed == nullptr))) {
            passed = &other;
        }
    }
    if (passed != nullptr) {
        const std::string doubt = doubt_about(passed->profile, passed->history.has_ended, call, Occasion::kRestart);
        lines_.push_back({LogLevel::kWarning,
                          {.what = concat({"starting a new training in ", note_.directory,
                                           ", and continuing none from before the restart"}),
                           .why = doubt.empty() ? "its model has other parameters" : doubt,
                           .remedy = concat({"to resume after a restart, ", kAdvice})}});
    }
}

void TrainingTracker::restrict(ResumeRules& rules) const {
    const TrainingHistory& history = record_.history;
    rules.exact_step = goes_back_ ? std::optional(request_.mode.step) : std::nullopt;
    rules.abandoned_run = history.abandoned_run;
    rules.went_back_run = history.went_back_run;
    rules.went_back_to = history.went_back_to;
    rules.has_ended = history.has_ended;
    // Up to release 0.6.0, all trainings of the class Snapshots without an identity had the same key.
    rules.is_key_unique = history.key != checksum_of("") && record_.profile.distinctions.empty();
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
    // A training of release 0.3.0 gets its record at once, without waiting for a snapshot, because the caller is about
    // to remove the description file that 0.3.0 used instead.
    has_progress_ = is_of_release_0_3_;
}

void TrainingTracker::on_output(const std::string& path) {
    constexpr std::size_t kMaxOutputs = 200;
    Description& description = record_.description;
    std::erase_if(description.files,
                  [&path](const SourceFile& file) { return file.path == path && file.module.empty(); });
    const std::string pattern = output_pattern(path);
    if (description.outputs.size() < kMaxOutputs && std::ranges::count(description.outputs, pattern) == 0) {
        description.outputs.push_back(pattern);
    }
}

void TrainingTracker::on_variable(const std::string& name) {
    std::vector<Variable>& variables = record_.origin.variables;
    if (may_be_setting(name) && std::ranges::count(variables, name, &Variable::name) == 0) {
        variables.push_back({name, request_.digest_of_variable(name)});
    }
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

// This fact is needed only where nothing else shows whether the program has further trainings (recognition.cpp).
void TrainingTracker::on_close() {
    const bool is_needed = request_.call.site == CallSite::kUnknown && !request_.call.has_identity &&
                           !request_.is_byte_interface && record_.profile.distinctions.empty();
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
                        one.profile.distinctions, one.profile.was_left, one.profile.was_closed);
    };
    return note_.is_record_stale || lasting(record_) != lasting(on_disk_) ||
           (differing_traits(record_.profile, on_disk_.profile) & kInputTraits) != 0;
}

// Records in this training and in `other`, which belongs to the same launch, the traits in which the two differ.
// Returns whether `other` has changed.
bool TrainingTracker::introduce_to(TrainingNote& other) {
    const bool is_of_this_round = other.generation >= note_.generation;
    const bool gets_successor = is_of_this_round && is_over(other) && !std::exchange(other.history.has_successor, true);
    const TraitSet distinction = differing_traits(record_.profile, other.profile);
    const bool is_sibling =
        other.name == note_.name &&
        (is_of_this_round || (other.has_started && is_sibling_of_earlier(other.profile, record_.profile)));
    const bool have_met = is_restart_ && !other.profile.distinctions.empty() && !note_.profile.distinctions.empty();
    if (!is_sibling || have_met || (distinction == 0 && request_.is_byte_interface)) {
        return gets_successor;
    }
    add_distinction(record_.profile, distinction);
    if (!add_distinction(other.profile, distinction)) {
        return gets_successor;
    }
    if (are_lookalikes(distinction) && is_of_this_round) {
        lines_.push_back(
            {LogLevel::kWarning,
             {.what = concat({"two trainings in ", note_.directory, " will start from the beginning after a failure"}),
              .why = "they look alike, so ddlaunch cannot tell whose snapshot is whose",
              .remedy = kAdvice}});
    }
    return true;
}

TrainingTracker::Effects TrainingTracker::take_effects(std::vector<TrainingNote> launch) {
    Effects effects;
    const bool may_amend = has_progress_ || std::ranges::any_of(launch, &TrainingNote::is_recorded);
    for (TrainingNote& known : launch) {
        // This is the training's own note. Take over what siblings that were opened later have added to it.
        if (known.series == note_.series) {
            for (const TraitSet distinction : known.profile.distinctions) {
                add_distinction(record_.profile, distinction);
            }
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
    if (record.history.launch != request_.launch && is_same_command(note.profile, record_.profile)) {
        record.description.arguments = now.arguments;
        record.description.job = now.job;
        record.description.requeues = now.requeues;
        record.description.array_task = now.array_task;
        record.description.host = now.host;
        for (Variable& variable : record.origin.variables) {
            variable.value_digest = request_.digest_of_variable(variable.name);
        }
    }
    if (record.history.launch != request_.launch) {
        for (SourceFile& file : record.description.files) {
            const auto present = std::ranges::find(now.files, file.path, &SourceFile::path);
            file.digest = present != now.files.end() ? present->digest : file.digest;
        }
    }
    record.history = note.history;
    record.profile = note.profile;
    return record;
}

}  // namespace ddl::state
