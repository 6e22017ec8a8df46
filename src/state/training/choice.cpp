#include "state/training/choice.hpp"

#include <algorithm>
#include <tuple>
#include <utility>

#include "base/concat.hpp"
#include "state/training/arguments.hpp"
#include "wire/snapshot_name.hpp"

namespace ddl::state {
namespace {

using Kind = TrainingChoice::Kind;
using Mode = ResumeMode::Kind;

bool is_later_attempt(const Description& earlier, const Description& now) {
    return !now.job.empty() && earlier.job == now.job && earlier.array_task == now.array_task &&
           now.requeues > earlier.requeues;
}

// Whether the training has saved work that a launch could pass over. The snapshots may be on the disks of absent nodes.
bool has_state(const StoredTraining& one) {
    return !one.is_finished && (!one.steps.empty() || one.record.history.must_have_snapshots());
}

// Whether the record shows no other training of the program, and no end of this one.
bool is_sole_and_interrupted(const StoredTraining& one) {
    return has_state(one) && !one.record.history.has_ended && one.record.profile.distinctions.empty();
}

// Compares the stored trainings with one call. Each function that returns a text returns "" if nothing differs.
class Comparison {
public:
    explicit Comparison(const ChoiceRequest& request)
        : request_(request), now_(recorded_description(request.description)) {
    }

    [[nodiscard]] bool is_requeued(const StoredTraining& one) const {
        return is_requeue_of(one.record.description, now_);
    }
    [[nodiscard]] bool is_own_task(const StoredTraining& one) const {
        return one.record.description.array_task == now_.array_task;
    }
    [[nodiscard]] bool has_equal_arguments(const StoredTraining& one) const {
        const Description& earlier = one.record.description;
        return are_same_arguments(earlier, now_) || is_child_command_of(earlier.arguments, now_.arguments) ||
               (!one.is_finished && are_same_arguments(earlier.arguments, without_resume_switch(now_.arguments)));
    }
    // After a requeue, or with an explicit --resume as in a chain of jobs, timestamps and job ids are ignored, because
    // the same batch script passes new ones each time.
    [[nodiscard]] bool has_same_arguments(const StoredTraining& one) const {
        const bool is_chain = request_.mode.is_explicit() && !one.is_running;
        return has_equal_arguments(one) || is_requeued(one) ||
               (is_chain && differ_only_in_time_or_job(one.record.description, now_));
    }
    // Only resumable() and the trainers have stored a digest of their model's shapes, and the trainers' records have
    // remarks.
    [[nodiscard]] bool has_same_model(const StoredTraining& one) const {
        constexpr std::size_t kDigestLength = 16;
        const std::string& model = one.record.description.model;
        return model == now_.model ||
               (request_.continues_resumable && model.size() == kDigestLength && one.record.remarks.empty());
    }

    // Under --resume=latest, the tasks of an array form a chain, unless the index may choose what a task trains.
    [[nodiscard]] std::string difference_of_names(const StoredTraining& one, bool compares_arguments = true) const {
        const Description& earlier = one.record.description;
        const bool is_chain = request_.mode.kind == Mode::kLatest && !request_.reads_array_index && !one.is_running;
        if (!is_own_task(one) && !(is_chain && has_same_arguments(one) && changed_variables_of(one).empty())) {
            return earlier.array_task.empty() ? "it belongs to no array" : "it is of array task " + earlier.array_task;
        }
        if (earlier.identity != now_.identity) {
            return earlier.identity.empty() ? "it had no identity"
                                            : concat({"its identity was \"", earlier.identity.substr(0, 200), "\""});
        }
        if (one.record.profile.traits.empty() && earlier.call != request_.calls_in_same_place) {
            return "it is another of this program's trainings";
        }
        if (compares_arguments && now_.identity.empty() && !has_same_arguments(one)) {
            return argument_difference(earlier.arguments, now_.arguments);
        }
        const std::string checkpoint = is_requeued(one) ? "" : newly_named_checkpoint(earlier);
        return checkpoint.empty() ? "" : "this launch names the checkpoint " + checkpoint;
    }

    // Modules are matched by name, since the program may now import them from another path. A newly imported module
    // does not count as a change, since a program may import some modules only when it resumes.
    [[nodiscard]] std::string difference_of_files(const StoredTraining& one) const {
        const Description& earlier = one.record.description;
        for (const SourceFile& file : earlier.files) {
            const auto same = std::ranges::find_if(now_.files, [&file](const SourceFile& other) {
                return file.module.empty() ? other.path == file.path : other.module == file.module;
            });
            if (file.digest.empty() ||
                file.digest != (same != now_.files.end() ? same->digest : request_.digest_of(file.path))) {
                return file.path + " has changed";
            }
        }
        const auto added = std::ranges::find_if(now_.files, [&earlier](const SourceFile& file) {
            return file.module.empty() && std::ranges::count(earlier.files, file.path, &SourceFile::path) == 0 &&
                   !is_output_of(earlier, file);
        });
        return added != now_.files.end() && earlier.named_by == NamedBy::kCommand ? "it did not read " + added->path
                                                                                  : "";
    }

    [[nodiscard]] std::string difference_of_launches(const StoredTraining& one) const {
        if (one.record.history.launch == request_.launch && has_same_model(one)) {
            return "";
        }
        std::string text = difference_of_files(one);
        text = text.empty() ? change_text(changed_variables_of(one)) : text;
        return text.empty() && !has_same_model(one) ? "its model had other parameters" : text;
    }

    // The record of a finished training means that the whole program has finished, so its traits count only if the
    // program has no other training, and builds the same one at each start. Releases up to 0.6.0 did not keep a
    // script's seed, so their trainings cannot be asked for equal data.
    [[nodiscard]] std::string doubt(const StoredTraining& one, bool accepts_change = false) const {
        const Profile profile = profile_of(one);
        const bool is_old = is_before_0_7(profile);
        if (one.is_finished) {
            const bool is_steady = !is_old && profile.distinctions.empty() && !request_.origin.has_drawn &&
                                   profile.world_size == request_.call.profile.world_size;
            return is_steady ? difference_text(differing_inputs(one) & ~trait_set(Trait::kSeed)) : "";
        }
        const Occasion unchanged = is_requeued(one) ? Occasion::kRequeue : Occasion::kNewLaunch;
        return doubt_about(profile, one.record.history.has_ended, request_.call,
                           accepts_change || is_old ? Occasion::kAcceptedChange : unchanged);
    }

    [[nodiscard]] std::string difference(const StoredTraining& one) const {
        std::string text = difference_of_names(one);
        text = text.empty() ? difference_of_launches(one) : text;
        return text.empty() ? doubt(one) : text;
    }

    [[nodiscard]] TraitSet differing_inputs(const StoredTraining& one) const {
        return differing_traits(one.record.profile, request_.call.profile) & kInputTraits;
    }

    [[nodiscard]] bool has_other_settings(const StoredTraining& one) const {
        return (differing_inputs(one) & ~trait_set(Trait::kData)) != 0;
    }
    // Other settings in a loop may be those of the next trial, whatever else could explain them.
    [[nodiscard]] bool may_be_other_trial(const StoredTraining& one) const {
        return request_.call.site == CallSite::kInLoop && !request_.call.has_identity && has_other_settings(one);
    }

    // With an identity no files are recorded, so only other settings or another model can show an edit.
    [[nodiscard]] bool is_edited(const StoredTraining& one) const {
        return !difference_of_files(one).empty() ||
               (request_.call.has_identity && (has_other_settings(one) || !has_same_model(one)));
    }

    // Whether a changed variable has visibly changed how a seeded training begins. Only a Python script shows whether
    // it is seeded. Other weights in any other program count only if the variable's name speaks of a seed.
    [[nodiscard]] bool is_other_run_of_sweep(const StoredTraining& one) const {
        const Origin& earlier = one.record.origin;
        const std::vector<std::string> changed = changed_variables_of(one);
        if (changed.empty() || earlier.has_drawn || request_.origin.has_drawn) {
            return false;
        }
        const bool has_other_start =
            earlier.fresh_state != request_.origin.fresh_state && !request_.call.has_loaded_checkpoint;
        const bool has_no_other_cause =
            one.record.profile.world_size == request_.call.profile.world_size && difference_of_files(one).empty();
        return (has_other_start && std::ranges::any_of(changed, speaks_of_seed)) ||
               (has_no_other_cause && (differing_inputs(one) != 0 || (has_other_start && earlier.seed != 0)));
    }

    // Returns the stored training's profile, adjusted for a comparison with this call. The training was found in this
    // call's directory, even if that has been moved, and its arguments have been compared in full.
    [[nodiscard]] Profile profile_of(const StoredTraining& one) const {
        Profile profile = one.record.profile;
        const auto take_from_call = [this, &profile](Trait trait, bool is_excused) {
            if (const auto index = static_cast<std::size_t>(trait); is_excused && index < profile.traits.size()) {
                profile.traits[index] = request_.call.profile.traits[index];
            }
        };
        take_from_call(Trait::kDirectory, true);
        take_from_call(Trait::kArguments, has_same_arguments(one));
        // A training that the program has left unfinished is over only if the program went on to another training.
        profile.was_left = profile.was_left && one.record.history.has_successor;
        return profile;
    }

    [[nodiscard]] std::vector<std::string> changed_variables_of(const StoredTraining& one) const {
        return changed_variables(one.record, request_.digest_of_variable);
    }

private:
    // Returns the checkpoint that this launch is told to start from and the earlier launch was not. A program that has
    // loaded its checkpoint itself does not report the path, so a new argument that looks like one is taken for it.
    [[nodiscard]] std::string newly_named_checkpoint(const Description& earlier) const {
        if (!now_.checkpoint.empty()) {
            return now_.checkpoint == earlier.checkpoint ? "" : now_.checkpoint;
        }
        for (std::size_t at = 1; at < now_.arguments.size() && request_.call.has_loaded_checkpoint; ++at) {
            const std::string& argument = now_.arguments[at];
            if (std::ranges::count(earlier.arguments, argument) == 0 &&
                speaks_of_checkpoint(now_.arguments[at - 1] + argument) && request_.names_a_path(argument)) {
                return argument;
            }
        }
        return "";
    }

    const ChoiceRequest& request_;
    const Description now_;
};

class TrainingChooser {
public:
    TrainingChooser(const std::vector<StoredTraining>& stored, const ChoiceRequest& request) : request_(request) {
        for (const StoredTraining& one : stored) {
            trainings_.push_back(&one);
        }
        std::ranges::stable_sort(trainings_, std::greater(), [this](const StoredTraining* one) {
            return std::tuple(one->is_running, compare_.is_requeued(*one), compare_.is_own_task(*one),
                              compare_.has_equal_arguments(*one), one->record.history.used_at);
        });
        // Releases up to 0.6.0 refused no launch, so each of their trainings has replaced the earlier ones.
        for (const StoredTraining& one : stored) {
            const TrainingHistory& history = one.record.history;
            const std::uint64_t use = is_before_0_7(one.record.profile) ? history.used_at : history.given_up_before;
            given_up_before_ = use > given_up_before_ && has_same_name(one) ? use : given_up_before_;
        }
    }

    // This is the rule. If no branch sets another result, the call starts a new training.
    TrainingChoice choose() {
        const StoredTraining* const best = best_training();
        // --resume=never and --resume=STEP act only once, so a requeued job does not start anew or go back again.
        const bool is_of_this_job =
            best != nullptr && (best->record.history.launch == request_.launch || compare_.is_requeued(*best));
        const bool may_refuse = request_.may_refuse && !request_.mode.is_explicit();
        const bool has_own = best != nullptr && (has_state(*best) || best->is_running);

        if (request_.mode.kind == Mode::kStep && is_step_meant_for(best)) {
            choose_step();
        } else if (request_.mode.kind == Mode::kNever && !is_of_this_job) {
            for (const StoredTraining* one : trainings_) {
                given_up_before_ = std::max(given_up_before_, one->record.history.used_at + 1);
            }
        } else if (const StoredTraining* const seeded = training_with_needed_seed(best)) {
            choice_ = {.kind = Kind::kNeedsSeed, .subject = seeded};
        } else if (const StoredTraining* const passed = may_refuse && !has_own ? first_objector() : nullptr) {
            refuse(*passed, objection_of(*passed));
        } else if (best != nullptr && best->is_finished) {
            follow_finished(*best);
        } else if (best != nullptr && may_refuse && !is_of_this_job && is_stopped_by_program(*best)) {
            refuse(*best, "the program has stopped it itself, and may or may not be done with it");
        } else if (best != nullptr && (request_.may_refuse || !best->is_running)) {
            continue_with(*best);
        }

        if (choice_.kind == Kind::kNew) {
            relate_to_stored();
        }
        if (choice_.kind != Kind::kRefused && choice_.kind != Kind::kNeedsSeed) {
            name_what_is_passed_over();
        }
        choice_.given_up_before = given_up_before_;
        return std::move(choice_);
    }

private:
    template <class Test>
    [[nodiscard]] const StoredTraining* first_that(const Test& test) const {
        const auto found = std::ranges::find_if(trainings_, [&test](const StoredTraining* one) { return test(*one); });
        return found != trainings_.end() ? *found : nullptr;
    }
    [[nodiscard]] bool has_same_name(const StoredTraining& one) const {
        return compare_.difference_of_names(one).empty();
    }

    [[nodiscard]] static bool is_stopped_by_program(const StoredTraining& one) {
        return one.record.profile.was_left && !one.record.history.has_successor && !one.is_running;
    }
    // The user gives a training up with --resume=never, or by an edit after it was aborted in its first minutes.
    [[nodiscard]] bool is_given_up(const StoredTraining& one) const {
        return one.record.history.used_at < given_up_before_ ||
               (one.was_aborted && one.record.history.minutes < kFirstMinutes && compare_.is_edited(one));
    }

    // Whether --resume or a requeue lets this call continue a training although something differs. If the launch is
    // unchanged, a requeue accepts no other inputs.
    [[nodiscard]] bool is_accepted(const StoredTraining& one) const {
        const bool is_asked = request_.mode.is_explicit() && compare_.difference_of_names(one, false).empty();
        if ((!is_asked && !(compare_.is_requeued(one) && has_same_name(one))) || !compare_.has_same_model(one) ||
            compare_.is_other_run_of_sweep(one)) {
            return false;
        }
        if (one.is_finished) {
            return is_asked && has_same_name(one);
        }
        // A later run may have shown that this is only the first of the program's trainings.
        const auto shows_siblings = [&one](const StoredTraining& later) {
            return later.record.history.used_at > one.record.history.used_at && !later.is_finished &&
                   later.record.description.identity == one.record.description.identity &&
                   !later.record.profile.distinctions.empty();
        };
        if (one.record.profile.distinctions.empty() && first_that(shows_siblings) != nullptr) {
            return false;
        }
        const bool has_changed =
            !compare_.has_same_arguments(one) || compare_.is_edited(one) || !compare_.changed_variables_of(one).empty();
        const bool accepts =
            (has_changed || (is_asked && compare_.is_own_task(one))) && !compare_.may_be_other_trial(one);
        return !one.is_running && (has_state(one) || has_same_name(one)) && compare_.doubt(one, accepts).empty();
    }

    // Returns the training that this call stands for, which may have finished, or null if there is none.
    [[nodiscard]] const StoredTraining* best_training() const {
        const StoredTraining* const equal = first_that([this](auto& one) { return compare_.difference(one).empty(); });
        const StoredTraining* accepted =
            first_that([this](auto& one) { return has_same_name(one) && is_accepted(one); });
        if (accepted == nullptr || (!has_state(*accepted) && !accepted->is_finished)) {
            const auto* const other = first_that([this](auto& one) { return has_state(one) && is_accepted(one); });
            accepted = other != nullptr ? other : accepted;
        }
        if (equal == nullptr) {
            return accepted;
        }
        // An equal training yields if it was a false start, if this job has run another before its requeue, or if it
        // was a mere test, run in one go beside an older one. Other variables may be those of another run of a sweep.
        const bool is_false_start = !has_state(*equal) && !equal->is_finished && !equal->is_running;
        const bool may_be_test =
            equal->is_finished && equal->record.history.resumed_step == 0 && equal->record.profile.distinctions.empty();
        const StoredTraining* const better = first_that([&](const StoredTraining& one) {
            const bool is_own_job = &one == accepted && compare_.is_requeued(one) && !compare_.is_requeued(*equal);
            const bool was_beside = may_be_test && is_sole_and_interrupted(one) && !is_given_up(one) &&
                                    one.record.history.used_at < equal->record.history.used_at && has_same_name(one) &&
                                    (request_.call.has_identity || compare_.has_equal_arguments(one)) &&
                                    is_accepted(one);
            return has_state(one) && ((is_false_start && &one == accepted) ||
                                      ((is_own_job || was_beside) && compare_.changed_variables_of(one).empty()));
        });
        return better != nullptr ? better : equal;
    }

    // An unseeded script builds its data from random numbers, so it can be compared only once it has the same seed.
    // Returns the training whose seed the script needs, or null.
    [[nodiscard]] const StoredTraining* training_with_needed_seed(const StoredTraining* best) const {
        const StoredTraining* const one =
            best != nullptr && !best->is_finished ? best : first_that([this](auto& other) {
                return has_same_name(other) && (compare_.difference_of_launches(other).empty() || is_accepted(other));
            });
        const Origin& own = request_.origin;
        if (one == nullptr || !request_.may_restart_for_seed || one->is_finished || one->record.origin.seed == 0 ||
            one->record.origin.seed == own.seed) {
            return nullptr;
        }
        const bool has_other_start =
            one->record.origin.fresh_state != own.fresh_state && one->record.profile.distinctions.empty() &&
            one->record.profile.world_size == request_.call.profile.world_size && !request_.call.has_loaded_checkpoint;
        return own.has_drawn || has_other_start || compare_.differing_inputs(*one) != 0 ? one : nullptr;
    }

    void follow_finished(const StoredTraining& one) {
        const std::string finished = concat({"the training in ", request_.directory, " has finished"});
        if (request_.mode.kind != Mode::kLatest) {
            say(LogLevel::kWarning, {.what = concat({"starting again from the beginning: the training in ",
                                                     request_.directory, " had finished"}),
                                     .remedy = "to end the job at once in this case, pass --resume=latest"});
        } else if (request_.has_program_begun || !request_.may_refuse) {
            return;
        } else if (const std::string difference = compare_.difference(one); !difference.empty()) {
            choice_ = {.kind = Kind::kRefused, .subject = &one};
            say(LogLevel::kError, {.what = "--resume=latest: " + finished + ", but " + difference,
                                   .remedy = "pass --resume=never to start a new training"});
        } else {
            choice_ = {.kind = Kind::kFinished, .subject = &one};
            say(LogLevel::kInfo, {finished + ", so the job ends here (--resume=latest)"});
        }
    }

    // Returns a training that the launch may not pass over unasked, or null. Among the trainings of a program that has
    // several, only the latest can object.
    [[nodiscard]] const StoredTraining* first_objector() const {
        const auto is_candidate = [this](const StoredTraining& one) {
            return has_same_name(one) && !one.is_running && !compare_.is_other_run_of_sweep(one);
        };
        const StoredTraining* const latest = first_that(is_candidate);
        return first_that([&](const StoredTraining& one) {
            const bool counts = latest == nullptr
                                    ? is_renamed_requeue(one)
                                    : &one == latest || (is_sole_and_interrupted(one) && is_candidate(one));
            return counts && has_state(one) && !is_given_up(one) && one.record.history.used_at >= request_.latest_use &&
                   !objection_of(one).empty();
        });
    }

    // Returns the difference for which a launch is refused, or "" if the call may be another of the program's
    // trainings.
    [[nodiscard]] std::string objection_of(const StoredTraining& one) const {
        if (!has_same_name(one)) {
            return "this job was requeued, but " + compare_.difference_of_names(one);
        }
        if (const std::string difference = compare_.difference_of_launches(one); !difference.empty()) {
            return compare_.is_requeued(one) && compare_.has_same_model(one) ? "" : difference;
        }
        const bool is_over = one.record.history.has_ended || compare_.profile_of(one).was_left;
        const bool is_named = request_.call.has_identity && one.record.profile.distinctions.empty();
        const bool has_several = request_.call.site == CallSite::kInLoop || !one.record.profile.distinctions.empty();
        const bool may_be_other = !is_named && (is_over || (compare_.is_requeued(one) && has_several));
        const auto has_same_inputs = [this](const StoredTraining& other) {
            return has_same_name(other) && compare_.differing_inputs(other) == 0 &&
                   !other.record.profile.distinctions.empty();
        };
        return may_be_other || first_that(has_same_inputs) != nullptr ? "" : compare_.doubt(one);
    }

    // A batch script may make up a name for each run. Its job would otherwise start anew after every requeue.
    [[nodiscard]] bool is_renamed_requeue(const StoredTraining& one) const {
        const Description now = recorded_description(request_.description);
        const Description& earlier = one.record.description;
        return is_later_attempt(earlier, now) && compare_.difference_of_names(one, false).empty() &&
               differ_only_in_labels(earlier, now) && !has_same_name(one) && !one.is_running &&
               !one.record.history.has_ended && !request_.call.has_loaded_checkpoint;
    }

    // If a program runs several trainings, --resume=STEP is meant only for the training that was interrupted.
    [[nodiscard]] bool is_step_meant_for(const StoredTraining* best) const {
        if (best == nullptr) {
            return request_.is_first_of_launch;
        }
        const TrainingHistory& history = best->record.history;
        const bool has_gone_back = history.abandoned_run > 0 && history.went_back_to == request_.mode.step;
        return history.launch != request_.launch && !history.has_successor &&
               !(has_gone_back && compare_.is_requeued(*best));
    }

    void choose_step() {
        const std::string step = std::to_string(request_.mode.step);
        const auto has_step = [this](const StoredTraining& one) {
            return one.steps.contains(request_.mode.step);
        };
        const auto fits = [this, &has_step](const StoredTraining& one) {
            const bool is_earlier_stage = one.record.history.has_successor && !has_same_name(one);
            return has_step(one) && compare_.has_same_model(one) && !is_earlier_stage &&
                   (compare_.is_own_task(one) || request_.description.array_task.empty()) &&
                   is_told_from_siblings(compare_.profile_of(one), request_.call);
        };
        const auto* const equal = first_that([&](auto& one) { return fits(one) && compare_.difference(one).empty(); });
        const StoredTraining* const found = equal != nullptr ? equal : first_that(fits);
        if (found == nullptr) {
            choice_.kind = Kind::kRefused;
            say(LogLevel::kError,
                {concat({"--resume=", step, ": ", request_.directory,
                         first_that(has_step) != nullptr
                             ? " has that step only of another model, training or array task"
                             : " has no snapshot of that step",
                         request_.is_first_of_launch ? "" : " (the step must be one of the interrupted training)",
                         "; `ddlaunch snapshots list ", command_text({request_.directory}), "` shows the choices"})});
        } else if (const StoredTraining* const seeded = training_with_needed_seed(found)) {
            choice_ = {.kind = Kind::kNeedsSeed, .subject = seeded};
        } else {
            if (equal == nullptr && first_that([&](auto& one) { return fits(one) && &one != found; }) != nullptr) {
                say(LogLevel::kWarning, {concat({"several trainings have step ", step, "; this launch takes ",
                                                 wire::training_name(found->record.history.key),
                                                 ", and would take the next one if that were discarded"})});
            }
            choice_.goes_back = true;
            continue_with(*found);
        }
    }

    void continue_with(const StoredTraining& one) {
        if (one.is_running) {
            refuse(one, "another job is running it");
            return;
        }
        choice_.kind = Kind::kContinue;
        choice_.subject = &one;
        choice_.profile = compare_.profile_of(one);
        const Description& earlier = one.record.description;
        if (one.steps.empty()) {
            return;
        }
        if (const std::string difference = compare_.difference(one); !difference.empty()) {
            say(LogLevel::kWarning, {concat({"continuing the training ",
                                             request_.mode.is_explicit() ? "as --resume asks" : "of this requeued job",
                                             ", although ", difference})});
        } else if (!compare_.is_own_task(one)) {
            say(LogLevel::kInfo, {"continuing the training of another array task (--resume=latest)"});
        } else if (!compare_.has_same_arguments(one)) {
            say(LogLevel::kInfo,
                {.what = "continuing the training with this identity, although " +
                         argument_difference(earlier.arguments, recorded_description(request_.description).arguments),
                 .remedy = "to start a new training instead, pass --resume=never"});
        }
    }

    // Lets a new training replace the finished ones of the same launch command, and note how it differs from the
    // unfinished ones. A new trial of a search has earlier trials as siblings, even as the first training of a launch.
    void relate_to_stored() {
        for (const StoredTraining* one : trainings_) {
            if (!has_same_name(*one) || !compare_.is_own_task(*one) || !compare_.difference_of_launches(*one).empty()) {
                continue;
            }
            const Profile profile = compare_.profile_of(*one);
            const TrainingHistory& history = one->record.history;
            if (one->is_finished) {
                choice_.predecessor = choice_.predecessor != 0 ? choice_.predecessor : history.key;
            }
            // A finished training that still has a preserved snapshot keeps its record, since the snapshot needs it.
            if (one->is_finished && one->steps.empty()) {
                choice_.superseded.push_back(history.key);
            }
            const bool may_be_sibling =
                !profile.distinctions.empty() || (history.has_ended && request_.mode.kind != Mode::kNever);
            if (!one->is_finished && may_be_sibling && is_sibling_of_earlier(profile, request_.call.profile)) {
                add_distinction(choice_.profile, differing_traits(profile, request_.call.profile));
            }
        }
    }

    // Tells the user about a further snapshot that this call does not use, and prefers one of its own name. Once a
    // call has found its own snapshots, only other starts of that training are worth a word.
    void name_what_is_passed_over() {
        const bool has_steps = choice_.subject != nullptr && !choice_.subject->steps.empty();
        const StoredTraining* const own = has_steps ? choice_.subject : nullptr;
        const auto is_passed = [this, own](const StoredTraining& one) {
            const TrainingHistory& history = one.record.history;
            const bool has_same_identity =
                one.record.description.identity == recorded_identity(request_.description.identity);
            const bool is_related =
                own == nullptr ? has_same_identity || !history.has_successor : compare_.difference(one).empty();
            return is_related && &one != choice_.subject && !one.is_finished && history.launch != request_.launch &&
                   one.furthest_step() > (own != nullptr ? own->furthest_step() : 0);
        };
        const StoredTraining* one = first_that([&](auto& other) { return is_passed(other) && has_same_name(other); });
        const bool is_quiet =
            choice_.kind == Kind::kFinished || (request_.call.follows_steps && request_.latest_use > 0);
        one = one != nullptr || is_quiet ? one : first_that(is_passed);
        if (one == nullptr) {
            return;
        }
        std::string why = compare_.difference(*one);
        if (why.empty()) {
            why = one->is_running ? "another job is running that training" : "the training has been started anew";
        }
        const std::string step = std::to_string(one->furthest_step());
        const bool can_load = compare_.has_same_model(*one) && compare_.is_own_task(*one) && !one->is_running &&
                              is_told_from_siblings(compare_.profile_of(*one), request_.call);
        say(compare_.is_own_task(*one) ? LogLevel::kWarning : LogLevel::kInfo,
            {.what = concat({choice_.kind == Kind::kNew ? "starting a new training, and " : "",
                             "not using the snapshot of step ", step, " in ", request_.directory, ": ", why}),
             .remedy = concat({can_load ? concat({"to continue from it, pass --resume=", step, "; "}) : "",
                               "to delete it, run `ddlaunch snapshots discard ", command_text({request_.directory}),
                               " ", wire::training_name(one->record.history.key), "`"})});
    }

    [[nodiscard]] std::string remedy_for(const StoredTraining& one) const {
        if (one.is_running) {
            return "pass --resume=never to start a second training beside it, or stop that job and pass "
                   "--resume=latest";
        }
        if (!compare_.has_same_model(one)) {
            return "pass --resume=never to start a new training";
        }
        const bool needs_step = compare_.may_be_other_trial(one) && !one.steps.empty();
        return concat({"pass --resume=", needs_step ? std::to_string(one.furthest_step()) : "latest",
                       " to continue it, or --resume=never to start a new training"});
    }
    void refuse(const StoredTraining& one, const std::string& why) {
        const std::string step = one.steps.empty() ? "" : " at step " + std::to_string(one.furthest_step());
        choice_ = {.kind = Kind::kRefused, .subject = &one};
        say(LogLevel::kError, {.what = concat({request_.directory, " has an unfinished training", step, ", but ", why}),
                               .remedy = remedy_for(one)});
    }
    void say(LogLevel level, UserMessage message) {
        choice_.lines.push_back({level, std::move(message)});
    }

    const ChoiceRequest& request_;
    const Comparison compare_{request_};
    // The stored trainings. Those that run, and those of this job and this command come first, and among them the
    // latest.
    std::vector<const StoredTraining*> trainings_;
    std::uint64_t given_up_before_ = 0;
    TrainingChoice choice_;
};

}  // namespace

TrainingChoice choose_training(const std::vector<StoredTraining>& stored, const ChoiceRequest& request) {
    return TrainingChooser(stored, request).choose();
}

bool is_requeue_of(const Description& earlier, const Description& now) {
    return is_later_attempt(earlier, now) &&
           (differ_only_in_time_or_job(earlier, now) ||
            are_same_arguments(earlier.arguments, without_resume_switch(now.arguments)));
}

}  // namespace ddl::state
