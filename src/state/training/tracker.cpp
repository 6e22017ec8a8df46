#include "state/training/tracker.hpp"

#include <algorithm>
#include <tuple>
#include <utility>

#include "base/concat.hpp"
#include "state/format/checksum.hpp"
#include "state/training/arguments.hpp"

namespace ddl::state {
namespace {

// Advice on how to keep trainings apart. Separate folders are suggested first wherever they are enough, because a
// program that runs under --snapshots calls no ddlaunch function to which it could pass an identity.
constexpr char kFolderAdvice[] =
    "give each training its own output folder, or a name (`identity=` in ddlaunch.train, fit or Training)";
constexpr char kNameAdvice[] = "give each training a name (`identity=` in ddlaunch.train, fit or Training)";

bool is_over(const TrainingNote& note) {
    return note.history.has_ended || note.profile.was_left;
}

bool is_same_command(const Profile& one, const Profile& other) {
    return (differing_traits(one, other) & trait_set(Trait::kArguments)) == 0;
}

// Whether `one` is more up to date than `other`, where both are copies of the same training's record. Times alone do
// not tell, because a replaced node misses the end of the training, yet its copy may have a later time than the
// finished record. So a finished copy wins, unless a later launch has continued the training and not ended it.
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
    // Drop the notes of trainings whose round ended during the resume. Their choice is made again.
    std::erase_if(launch_,
                  [generation](const TrainingNote& note) { return !note.has_started && note.generation < generation; });
    request_.is_first_of_launch = launch_.empty();
    OpeningCall& call = request_.call;
    call.has_identity = !request_.description.identity.empty();
    for (const TrainingNote& other : launch_) {
        if (other.generation < generation || request_.is_byte_interface) {
            continue;
        }
        request_.has_program_begun = request_.has_program_begun || is_same_command(other.profile, call.profile);
        if (other.name == note_.name) {
            call.siblings.push_back(other.profile);
            call.follows_steps = call.follows_steps || !other.was_over;
            const bool is_in_same_place = (differing_traits(other.profile, call.profile) & kPlaceTraits) == 0;
            request_.call_number_of_0_4 += is_in_same_place && other.model == note_.model ? 1 : 0;
        }
    }
    note_.generation = generation;
    if (const TrainingNote* const restarted = find_restarted()) {
        is_restart_ = true;
        note_ = *restarted;
        note_.generation = generation;
    }
    for (const TrainingNote& other : launch_) {
        if (is_in_same_directory(other)) {
            keys_in_directory_.insert(other.history.key);
        }
    }
}

// Returns the note of the training from an earlier round that this call reopens, or null if there is none. Higher bits
// of a TraitSet stand for more reliable traits, so the match with the numerically smallest set of differences wins.
const TrainingNote* TrainingTracker::find_restarted() const {
    const TrainingNote* best = nullptr;
    TraitSet least_differing = ~TraitSet{0};
    for (const TrainingNote& known : launch_) {
        const bool is_open_in_this_round = known.generation >= note_.generation;
        const bool is_elsewhere =
            request_.description.named_by == NamedBy::kDirectory && known.directory != note_.directory;
        if (is_open_in_this_round || is_elsewhere || known.name != note_.name || known.model != note_.model) {
            continue;
        }
        const TraitSet differing = differing_traits(known.profile, request_.call.profile);
        if (differing < least_differing && is_recognised(known.profile, known.history.has_ended, request_.call)) {
            best = &known;
            least_differing = differing;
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

bool TrainingTracker::is_of_this_launch(wire::TrainingKey key) const {
    return !request_.is_byte_interface && keys_in_directory_.contains(key);
}

// After a restart, the record is written again only if it has changed, because the disk may still be busy with the last
// round's snapshot.
void TrainingTracker::continue_restarted(const TrainingRecord& earlier, const std::vector<StoredTraining>& stored) {
    continue_description(earlier);
    continue_origin(earlier);
    record_.history = note_.history;
    continue_profile(note_.profile);
    look_for_other_users(stored);
    is_record_due_ = !note_.is_recorded || note_.is_record_stale || record_.description != earlier.description ||
                     record_.history.has_ended != earlier.history.has_ended ||
                     (differing_traits(record_.profile, earlier.profile) & kInputTraits) != 0;
    has_effects_ = true;
}

void TrainingTracker::add_records_of_other_nodes(std::vector<StoredTraining>& stored,
                                                 const std::vector<StoredTraining>& copies) {
    has_separate_disks_ = !copies.empty();
    for (const StoredTraining& copy : copies) {
        const wire::TrainingKey key = copy.record.history.key;
        const auto known = std::ranges::find(stored, key, [](const auto& one) { return one.record.history.key; });
        if (known != stored.end()) {
            std::set<std::uint64_t> steps = known->steps;
            const bool are_alike = known->is_finished == copy.is_finished;
            *known = is_later_copy(copy, *known) ? copy : *known;
            // Merge the steps only if both copies agree on whether the training has finished. A node that missed the
            // end still has snapshots that the rest of the job has removed.
            if (are_alike) {
                known->steps.merge(steps);
                known->steps.insert(copy.steps.begin(), copy.steps.end());
            }
        } else if (!is_of_this_launch(key)) {
            stored.push_back(copy);
        }
    }
}

// Returns the key for the chosen training. A new training's key is derived from its description, so that jobs which
// start at the same moment notice each other, and a launch finds the snapshot parts on a node that joins later. The key
// is `random` if the derived key is taken, under --resume=never, and for siblings, which may share a description. The
// run after a finished training gets another key, because a node that missed the end still has the old parts.
wire::TrainingKey TrainingTracker::key_for(const TrainingChoice& choice, const std::vector<StoredTraining>& stored,
                                           wire::TrainingKey random) const {
    if (choice.continued != nullptr) {
        return choice.continued->record.history.key;
    }
    Description stable = request_.description;
    stable.job.clear();
    stable.requeues = 0;
    if (stable.named_by == NamedBy::kIdentity && stable.array_task.empty()) {
        stable.arguments.clear();
    }
    for (const Variable& variable : request_.origin.variables) {
        if (variable.value_digest != 0) {
            stable.arguments.push_back(variable.name + std::to_string(variable.value_digest));
        }
    }
    const bool is_released_rule = request_.is_byte_interface && stable.array_task.empty();
    const std::string text = is_released_rule ? stable.identity : encode_training_record({stable});
    const wire::TrainingKey key{
        checksum_of(choice.predecessor == 0 ? text : concat({text, "\n", wire::training_name(choice.predecessor)}))};
    const bool is_taken = std::ranges::count(stored, key, [](const auto& one) { return one.record.history.key; }) > 0;
    const bool has_siblings = !request_.call.siblings.empty() || !choice.profile.distinctions.empty();
    return is_taken || has_siblings || is_of_this_launch(key) || request_.mode.kind == ResumeMode::Kind::kNever ? random
                                                                                                                : key;
}

void TrainingTracker::accept(const TrainingChoice& choice, const std::vector<StoredTraining>& stored,
                             wire::TrainingKey key) {
    lines_ = choice.lines;
    goes_back_ = choice.goes_back;
    // If the nodes have separate disks, a new training keeps the finished records. They are the only evidence that an
    // unfinished copy on a replaced node is out of date.
    if (!has_separate_disks_ || choice.continued != nullptr) {
        superseded_ = choice.superseded;
    }
    note_.series = wire::SeriesId{checksum_of(concat({note_.directory, "\n", std::to_string(key)}))};
    note_.is_inherited = choice.continued != nullptr;
    note_.is_record_stale = note_.is_inherited;
    note_.is_key_unique =
        std::ranges::count(superseded_, key) == 0 && request_.description.named_by != NamedBy::kDirectory;
    if (choice.continued != nullptr) {
        record_.history = choice.continued->record.history;
        record_.history.has_ended = record_.history.has_ended && !goes_back_;
        is_of_release_0_3_ = record_.history.launch == 0;
        continue_description(choice.continued->record);
        continue_origin(choice.continued->record);
        continue_profile(choice.profile);
        look_for_other_users(stored);
    } else {
        record_.history = {.key = key, .has_twin = choice.has_twin};
        record_.profile.distinctions = choice.profile.distinctions;
        warn_of_passed_sibling();
    }
    record_.history.launch = request_.launch;
    has_effects_ = true;
}

// Carries the earlier record's files, outputs, checkpoint and remarks over to this call's record. A resumed program may
// read files that it wrote earlier, and those are removed from the list of settings files.
void TrainingTracker::continue_description(const TrainingRecord& earlier) {
    Description& description = record_.description;
    description.outputs = earlier.description.outputs;
    std::erase_if(description.files,
                  [&earlier](const SourceFile& file) { return is_output_of(earlier.description, file); });
    // Keep the unchanged modules of the earlier record that this process has not imported yet.
    for (const SourceFile& file : earlier.description.files) {
        const bool is_known = std::ranges::count(description.files, file.path, &SourceFile::path) > 0 ||
                              std::ranges::count(description.files, file.module, &SourceFile::module) > 0;
        if (!file.module.empty() && !is_known && !file.digest.empty() && request_.digest_of(file.path) == file.digest) {
            description.files.push_back(file);
        }
    }
    if (description.checkpoint.empty()) {
        description.checkpoint = earlier.description.checkpoint;
    }
    record_.remarks = earlier.remarks;
}

// Updates the record with the environment variables of the launch that continues the training. The digests of the
// initial state stay those of the training's first start.
void TrainingTracker::continue_origin(const TrainingRecord& earlier) {
    if (earlier.origin == Origin() || request_.origin == Origin()) {
        return;
    }
    record_.origin = earlier.origin;
    if (earlier.history.launch != request_.launch) {
        record_.origin.variables = request_.origin.variables;
        for (const Variable& variable : earlier.origin.variables) {
            on_variable(variable.name);
        }
    }
}

// Replaces the stored training's traits by those of this call. It warns the user if the match was a guess, so that the
// call might in fact be another training.
void TrainingTracker::continue_profile(const Profile& earlier) {
    const OpeningCall& call = request_.call;
    Profile& profile = record_.profile;
    profile = earlier;
    profile.traits = call.profile.traits;
    // This process has survived a round, so its state is not the initial one. Keep the stored traits of the initial
    // state, which a new process would build again.
    if (call.has_outlived_round && earlier.traits.size() == kTraitCount) {
        for (const Trait trait : {Trait::kTensors, Trait::kValues}) {
            profile.traits[static_cast<std::size_t>(trait)] = earlier.traits[static_cast<std::size_t>(trait)];
        }
    }
    profile.world_size = call.profile.world_size;
    note_.was_over = record_.history.has_ended || profile.was_left;
    const bool has_state = note_.is_recorded || note_.is_inherited || note_.was_over;
    if (!has_state || call.has_identity || request_.is_byte_interface || goes_back_) {
        return;
    }
    TraitSet differing = differing_traits(earlier, call.profile);
    if (call.has_loaded_checkpoint || call.has_outlived_round) {
        differing &= ~(kFreshStateTraits | trait_set(Trait::kArguments));
    }
    // The record may list no siblings although the program has some, because the earlier launch may have ended before
    // the program opened its second training.
    const bool has_unknown_siblings = !is_restart_ && profile.distinctions.empty() &&
                                      std::ranges::count(launch_, note_.name, &TrainingNote::name) > 0;
    const bool is_sole = profile.distinctions.empty() && call.siblings.empty() && !has_unknown_siblings;
    const bool has_only_other_values =
        differing == trait_set(Trait::kValues) && earlier.world_size == profile.world_size;
    const std::string continuing = "continuing the interrupted training in " + note_.directory;
    if (!note_.was_over && is_sole && (differing & ~kFreshStateTraits) == 0 && !has_only_other_values) {
        profile.was_taken_on_trust = profile.was_taken_on_trust || differing != 0;
    } else if (!note_.was_over && differing != 0) {
        const bool has_new_folder = (differing & trait_set(Trait::kDirectory)) != 0;
        warn_of_guess(
            {continuing, "the program seems to run the same one again, apart from its " + traits_text(differing),
             has_new_folder ? "its results are now split between the old folder and the new one" : ""},
            kNameAdvice);
    } else if (!call.siblings.empty() && !call.follows_steps) {
        return;  // The user was already warned when this round skipped an earlier training.
    } else if (note_.was_over) {
        warn_of_guess({"skipping a training, and restoring its result from " + note_.directory,
                       "it looks like one that had already finished there"},
                      kFolderAdvice);
    } else if (is_known_only_by_fresh_state(profile)) {
        warn_of_guess(
            {continuing,
             "it seems to be the same one, but only its initial weights tell it from the program's other trainings"},
            kFolderAdvice);
    } else if (has_unknown_siblings) {
        warn_of_guess(
            {continuing,
             "it seems to be the same one, but the program runs several trainings, and this may be a later one"},
            kFolderAdvice);
    }
}

void TrainingTracker::look_for_other_users(const std::vector<StoredTraining>& stored) {
    const std::uint64_t used_at = record_.history.used_at;
    const auto has_stored_later = [used_at](const StoredTraining& other) {
        return other.record.history.used_at > used_at;
    };
    const auto has_opened_later = [this, used_at](const TrainingNote& other) {
        return is_in_same_directory(other) && other.history.used_at > used_at;
    };
    is_directory_used_by_others_ =
        std::ranges::any_of(stored, has_stored_later) || std::ranges::any_of(launch_, has_opened_later);
}

// Warns that a new training starts although a training from before the restart has saved state. Only the first new
// training of a round gives this warning.
void TrainingTracker::warn_of_passed_sibling() {
    const bool passes_state = std::ranges::any_of(launch_, [this](const TrainingNote& other) {
        return other.name == note_.name && other.generation < note_.generation &&
               (other.is_recorded || other.is_inherited);
    });
    if (passes_state && !request_.call.follows_steps && !request_.is_byte_interface) {
        lines_.push_back({LogLevel::kWarning,
                          {.what = "starting a new training in " + note_.directory,
                           .why = "ddlaunch cannot tell whether it is one of those that ran before the restart",
                           .remedy = concat({"to resume after a restart, ", kFolderAdvice})}});
    }
}

void TrainingTracker::restrict(ResumeRules& rules) const {
    const TrainingHistory& history = record_.history;
    rules.exact_step = goes_back_ ? std::optional(request_.mode.step) : std::nullopt;
    rules.abandoned_run = history.abandoned_run;
    rules.went_back_run = history.went_back_run;
    rules.went_back_to = history.went_back_to;
    rules.has_ended = history.has_ended;
    rules.is_key_unique = note_.is_key_unique && record_.profile.distinctions.empty();
    rules.is_resume_explicit = request_.mode.is_explicit();
    rules.is_new_training = !note_.is_inherited;
}

void TrainingTracker::on_resumed(const ResumeTask& task, std::uint64_t now) {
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
        history.used_at = now;
    }
    note_.has_started = true;
    has_resumed_ = has_effects_ = true;
    // A training of release 0.3.0 gets its record at once, without waiting for a snapshot, because the caller is about
    // to remove the description file that 0.3.0 used instead.
    has_progress_ = is_of_release_0_3_;
}

void TrainingTracker::on_output(const std::string& path) {
    constexpr std::size_t kMaxOutputs = 200;
    Description& description = record_.description;
    const std::size_t removed = std::erase_if(
        description.files, [&path](const SourceFile& file) { return file.path == path && file.module.empty(); });
    const std::string pattern = output_pattern(path);
    const bool is_new =
        description.outputs.size() < kMaxOutputs && std::ranges::count(description.outputs, pattern) == 0;
    if (is_new) {
        description.outputs.push_back(pattern);
    }
    if (is_new || removed > 0) {
        on_record_changed();
    }
}

void TrainingTracker::on_module(SourceFile module) {
    record_.description.files.push_back(std::move(module));
    on_record_changed();
}

void TrainingTracker::set_remarks(std::string remarks) {
    if (std::exchange(record_.remarks, std::move(remarks)) != record_.remarks) {
        on_record_changed();
    }
}

void TrainingTracker::on_variable(const std::string& name) {
    std::vector<Variable>& variables = record_.origin.variables;
    if (record_.origin != Origin() && may_be_setting(name) &&
        std::ranges::count(variables, name, &Variable::name) == 0) {
        variables.push_back({name, request_.digest_of_variable(name)});
    }
}

void TrainingTracker::on_snapshot() {
    if (!std::exchange(has_progress_, true)) {
        has_effects_ = true;
        if (!request_.is_byte_interface && std::exchange(record_.history.has_ended, false)) {
            on_record_changed();
        }
    }
}

void TrainingTracker::on_finish() {
    if (!std::exchange(record_.history.has_ended, true)) {
        has_progress_ = true;
        on_record_changed();
    }
}

void TrainingTracker::on_leave() {
    record_.profile.was_left = has_effects_ = true;
    on_record_changed();
}

// Treats a training that the program left just before it exited as interrupted, unless another training followed. A
// program may stop by itself at a limit of time or memory, and exit in order to be restarted.
void TrainingTracker::on_exit_after_leave() {
    note_.profile.was_left = note_.profile.was_left && note_.history.has_successor;
}

void TrainingTracker::on_record_changed() {
    is_record_due_ = true;
    has_effects_ = has_effects_ || has_progress_ || note_.is_recorded;
}

// Records in this training and in `other`, which belongs to the same launch, the traits in which the two differ.
// Returns whether `other` has changed.
bool TrainingTracker::introduce_to(TrainingNote& other) {
    const bool is_of_this_round = other.generation >= note_.generation;
    const bool gets_successor = is_of_this_round && is_over(other) && !std::exchange(other.history.has_successor, true);
    const TraitSet distinction = differing_traits(record_.profile, other.profile);
    // If `other` is from an earlier round, had no siblings and has the same inputs, it was most likely this same
    // training, which the restart failed to recognise. It then does not count as a sibling.
    const bool was_sole = other.profile.distinctions.empty();
    const bool is_another = !was_sole || (distinction & kInputTraits) != 0;
    const bool is_sibling = other.name == note_.name && (is_of_this_round || (is_another && other.has_started));
    const bool have_met = is_restart_ && !was_sole && !note_.profile.distinctions.empty();
    if (!is_sibling || have_met || (distinction == 0 && request_.is_byte_interface)) {
        return gets_successor;
    }
    is_record_due_ = add_distinction(record_.profile, distinction) || is_record_due_;
    if (!add_distinction(other.profile, distinction)) {
        return gets_successor;
    }
    if (distinction == 0) {
        lines_.push_back(
            {LogLevel::kWarning,
             {.what = concat({"two trainings in ", note_.directory, " will start from the beginning after a failure"}),
              .why = "they look alike, so ddlaunch cannot tell whose snapshot is whose",
              .remedy = kFolderAdvice}});
    }
    if (std::exchange(other.profile.was_taken_on_trust, false)) {
        lines_.push_back(
            {LogLevel::kWarning,
             {.what = concat({"the training in ", other.directory, " may have been resumed from the wrong snapshot"}),
              .why = "its initial weights had changed, and the program turns out to run several trainings",
              .remedy = concat({"to be safe, launch again with --resume=never, and ", kNameAdvice})}});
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
        const bool has_changed = !is_introduced_ && introduce_to(known);
        const bool is_stale = (has_changed || known.is_record_stale) && known.has_started;
        known.is_record_stale = is_stale && !may_amend;
        if (is_stale && may_amend) {
            effects.to_amend.push_back(known);
        }
        if (has_changed || (is_stale && may_amend)) {
            effects.notes.push_back(known);
        }
    }
    if (is_record_due_ && has_resumed_ && (has_progress_ || note_.is_recorded)) {
        effects.writes_record = note_.is_recorded = true;
        is_record_due_ = note_.is_record_stale = false;
        effects.superseded = std::exchange(superseded_, {});
    }
    note_.history = record_.history;
    note_.profile = record_.profile;
    effects.notes.push_back(note_);
    effects.lines = std::exchange(lines_, {});
    is_introduced_ = true;
    has_effects_ = false;
    return effects;
}

// Returns the record of another training of this launch, updated from its note. If an earlier launch wrote the record,
// as for a completed stage that this launch has skipped, it also gets this launch's arguments and file digests.
TrainingRecord TrainingTracker::amended(TrainingRecord record, const TrainingNote& note) const {
    const Description& now = record_.description;
    if (record.history.launch != request_.launch && is_same_command(note.profile, record_.profile)) {
        record.description.arguments = now.arguments;
        record.description.job = now.job;
        record.description.requeues = now.requeues;
        record.description.array_task = now.array_task;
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

void TrainingTracker::warn_of_guess(UserMessage guess, std::string_view prevention) {
    guess.remedy = concat({"if that is wrong, launch again with --resume=never, and ", prevention});
    lines_.push_back({LogLevel::kWarning, std::move(guess)});
}

}  // namespace ddl::state
