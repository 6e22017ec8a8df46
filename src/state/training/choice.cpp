#include "state/training/choice.hpp"

#include <algorithm>
#include <functional>
#include <tuple>
#include <utility>

#include "base/concat.hpp"
#include "state/training/arguments.hpp"
#include "wire/snapshot_name.hpp"

namespace ddl::state {
namespace {

using Kind = TrainingChoice::Kind;
using Mode = ResumeMode::Kind;
using Trainings = std::vector<const StoredTraining*>;

template <class Test>
const StoredTraining* first_that(const Trainings& trainings, const Test& test) {
    const auto found = std::ranges::find_if(trainings, [&test](const StoredTraining* one) { return test(*one); });
    return found != trainings.end() ? *found : nullptr;
}

bool is_interrupted(const StoredTraining& one) {
    return one.has_state() && !one.is_over();
}

// Returns the one of `trainings` that has the call's opening state, or null. With `is_own_place`, the trainings are
// known to have the call's folder and name, although the folder may have been moved.
const StoredTraining* with_equal_state(const Trainings& trainings, const ChoiceRequest& request, bool is_own_place) {
    const LaunchComparison compare(request);
    const auto has_same_arguments = std::bind_front(&LaunchComparison::has_same_arguments, &compare);
    std::vector<EarlierTraining> earlier;
    bool is_repeated = false;
    for (const StoredTraining* one : trainings) {
        const TrainingHistory& history = one->record.history;
        Profile profile = compare.profile_of(*one);
        if (is_own_place) {
            profile.folder_digest = request.profile.folder_digest;
            profile.variables_digest = 0;
            // A wrapper's commands may share one --name, and then only their arguments tell them apart.
            const bool is_own_command =
                has_same_arguments(*one) || first_that(trainings, has_same_arguments) == nullptr;
            profile.command_digest = is_own_command ? request.profile.command_digest : profile.command_digest;
        }
        earlier.push_back({profile, one->is_over(), history.launch, history.used_at});
        // The training that has followed this one may be in another folder.
        const bool is_earlier_stage = is_own_place && history.has_successor && trainings.size() == 1;
        is_repeated = is_repeated || is_interrupted(*one) || is_earlier_stage || compare.is_named_by_key(*one);
    }
    const OpeningCall call{request.profile, !request.description.identity.empty(),
                           is_repeated && !request.has_begun_anew};
    const std::optional<std::size_t> found = find_reopened(earlier, call);
    return found ? trainings[*found] : nullptr;
}

// Returns the unfinished trainings that this step of the job has left before its requeue. Returns none if the step had
// several launches, as a batch script without srun may have, since nothing shows which of them this launch is.
Trainings trainings_of_requeued_step(const std::vector<StoredTraining>& stored, const ChoiceRequest& request) {
    const LaunchComparison compare(request);
    const Description& now = request.description;
    Trainings found;
    std::uint64_t last_attempt = 0;
    for (const StoredTraining& one : stored) {
        const Description& earlier = one.record.description;
        const bool is_same_step = earlier.job_step == now.job_step || is_before_0_8(one.record.profile);
        if (compare.is_of_earlier_attempt(one) && is_same_step && earlier.declared_name == now.declared_name) {
            found.push_back(&one);
            last_attempt = std::max(last_attempt, earlier.requeues);
        }
    }
    std::erase_if(found, [last_attempt](auto* one) { return one->record.description.requeues < last_attempt; });
    const auto is_of_other_launch = [&found](const StoredTraining& one) {
        const TrainingRecord& first = found.front()->record;
        return one.record.history.launch != first.history.launch &&
               one.record.description.arguments != first.description.arguments;
    };
    if (first_that(found, is_of_other_launch) != nullptr) {
        return {};
    }
    std::erase_if(found, [&compare](const StoredTraining* one) {
        return one->is_finished || one->is_running || !compare.has_same_identity(*one) || !compare.has_same_model(*one);
    });
    return found;
}

class TrainingChooser {
public:
    TrainingChooser(const std::vector<StoredTraining>& stored, ChoiceRequest request)
        : request_(with_named_command(std::move(request), stored)) {
        for (const StoredTraining& one : stored) {
            trainings_.push_back(&one);
        }
        std::ranges::stable_sort(trainings_, std::greater(), [this](const StoredTraining* one) {
            return std::tuple(has_key_of_name(*one), one->is_running, compare_.is_of_earlier_attempt(*one),
                              compare_.is_own_task(*one), one->record.history.used_at);
        });
        std::ranges::copy_if(trainings_, std::back_inserter(named_),
                             [this](auto* one) { return compare_.difference_of_names(*one).empty(); });
        if (!named_.empty() && has_key_of_name(*named_.front()) && !named_.front()->record.profile.has_siblings) {
            named_.resize(1);
        }
        if (first_that(named_, [this](auto& one) { return one.has_state() || is_requeued(one); }) == nullptr) {
            renamed_ = trainings_of_requeued_step(stored, request_);
        }
        // Releases up to 0.6.0 refused no launch, so each of their trainings has replaced the earlier ones.
        for (const StoredTraining* one : named_) {
            const TrainingRecord& record = one->record;
            const bool replaces_earlier = !record.profile.keeps_seed && !record.profile.has_siblings;
            given_up_before_ =
                std::max(given_up_before_, replaces_earlier ? record.history.used_at : record.history.given_up_before);
        }
    }

    // This is the rule. If no branch sets another result, the call starts a new training.
    TrainingChoice choose() {
        const StoredTraining* const best = best_training();
        // --resume=never and --resume=STEP act only once, so a requeued job does not start anew or go back again.
        const bool is_of_this_job =
            best != nullptr && (best->record.history.launch == request_.launch || is_requeued(*best));
        const bool may_refuse = request_.may_refuse && request_.mode.kind != Mode::kStep;
        const bool has_own = best != nullptr && (best->has_state() || best->is_running);

        if (request_.mode.kind == Mode::kStep && is_step_meant_for(best)) {
            choose_step();
        } else if (request_.mode.kind == Mode::kNever && !is_of_this_job) {
            for (const StoredTraining* one : trainings_) {
                given_up_before_ = std::max(given_up_before_, one->record.history.used_at + 1);
            }
        } else if (const StoredTraining* const seeded = training_with_needed_seed(best)) {
            choice_ = {.kind = Kind::kNeedsSeed, .subject = seeded};
        } else if (const StoredTraining* const passed = may_refuse && !has_own ? first_objector(best) : nullptr) {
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
    static ChoiceRequest with_named_command(ChoiceRequest request, const std::vector<StoredTraining>& stored) {
        for (const StoredTraining& one : stored) {
            if (wire::training_name(one.record.history.key) == request.description.declared_name) {
                request.named_command = digest_of_command(one.record.description);
            }
        }
        return request;
    }

    [[nodiscard]] bool has_key_of_name(const StoredTraining& one) const {
        return wire::training_name(one.record.history.key) == request_.description.declared_name;
    }
    [[nodiscard]] bool is_named(const StoredTraining& one) const {
        return std::ranges::contains(named_, &one);
    }
    [[nodiscard]] bool is_requeued(const StoredTraining& one) const {
        return compare_.is_of_earlier_attempt(one) && (is_named(one) || std::ranges::contains(renamed_, &one));
    }
    [[nodiscard]] bool is_stopped_by_program(const StoredTraining& one) const {
        return one.record.profile.was_left && !one.record.history.has_successor && !one.is_running &&
               !request_.mode.is_explicit();
    }
    // The user gives a training up with --resume=never, or by an edit after it was aborted in its first minutes.
    [[nodiscard]] bool is_given_up(const StoredTraining& one) const {
        const bool is_early_attempt = one.was_aborted && one.record.history.minutes < kFirstMinutes;
        return !has_key_of_name(one) && (one.record.history.used_at < given_up_before_ ||
                                         (is_early_attempt && !request_.mode.is_explicit() && compare_.is_edited(one)));
    }
    // Whether the training is interrupted, and no other training of the program can be meant. With an identity and
    // --resume, it may also be over.
    [[nodiscard]] bool is_alone(const StoredTraining& one) const {
        const auto is_rival = [this, &one](const StoredTraining& other) {
            return &other != &one && !other.is_finished && !is_given_up(other);
        };
        const bool has_reopened_others = request_.latest_use > 0 && !request_.has_begun_anew;
        const bool is_asked_for = request_.mode.is_explicit() && !request_.description.identity.empty();
        return !one.is_finished && (!one.is_over() || is_asked_for) &&
               (!one.record.profile.has_siblings || (has_reopened_others && first_that(named_, is_rival) == nullptr));
    }

    [[nodiscard]] bool fits_any_named() const {
        return first_that(named_, [this](auto& one) { return compare_.differing_state(one) == 0; }) != nullptr;
    }

    // Returns the first thing in which the call differs from the training, or "". A finished record means that the
    // whole program has finished, so its opening state counts only if the program builds the same one at each start.
    [[nodiscard]] std::string difference(const StoredTraining& one) const {
        std::string text = compare_.difference_of_names(one);
        text = text.empty() ? compare_.difference_of_launches(one) : text;
        StateParts parts = compare_.differing_state(one);
        if (one.is_finished) {
            const bool is_sole = !one.record.profile.has_siblings && !one.record.history.has_successor;
            const bool is_steady = is_sole && !request_.origin.has_drawn && !compare_.is_resized(one);
            parts &= is_steady ? kShapes | kOptimizer | kData : 0U;
        }
        return text.empty() ? difference_text(parts & ~parts_adapted_to_size(one)) : text;
    }

    // A script may adapt its optimiser and its shards to the world size. But if the program has several trainings
    // without identities, other settings may as well be those of another trial.
    [[nodiscard]] StateParts parts_adapted_to_size(const StoredTraining& one) const {
        const bool is_sole = request_.is_first_of_launch && !one.record.history.has_successor;
        const bool may_adapt = is_sole || !request_.description.identity.empty();
        return may_adapt && compare_.is_resized(one) ? kShapes | kOptimizer : 0U;
    }

    // Whether --resume or a requeue lets this call continue a training although its files or variables differ.
    [[nodiscard]] bool accepts_change(const StoredTraining& one) const {
        return (request_.mode.is_explicit() || (is_requeued(one) && !one.is_finished)) && !one.is_running &&
               compare_.has_same_model(one) && !compare_.is_other_run_of_sweep(one) &&
               !compare_.may_be_other_run_of_sweep(one);
    }

    // Returns the parts of the opening state that may differ from those of a training that is_alone().
    [[nodiscard]] StateParts accepted_parts(const StoredTraining& one) const {
        if (!accepts_change(one)) {
            return parts_adapted_to_size(one);
        }
        if (compare_.has_visible_cause(one) || (has_key_of_name(one) && request_.mode.is_explicit())) {
            return kAllParts;
        }
        const bool has_grown = request_.profile.opening.length > one.record.profile.opening.length;
        return kSeed | kWeights | (has_grown ? kData : 0U) | (request_.mode.is_explicit() ? kData | kShapes : 0U);
    }

    // Returns the training that this call stands for among those of its name that pass the test, or null. A finished
    // training hides the ones that were used before it.
    template <class Test>
    [[nodiscard]] const StoredTraining* find_among_named(const Test& test) const {
        Trainings open;
        const StoredTraining* finished = nullptr;
        for (const StoredTraining* one : named_) {
            if (finished == nullptr && test(*one)) {
                one->is_finished ? static_cast<void>(finished = one) : open.push_back(one);
            }
        }
        if (first_that(open, [this](auto& one) { return !is_given_up(one); }) != nullptr) {
            std::erase_if(open, [this](auto* one) { return is_given_up(*one); });
        }
        if (open.empty()) {
            return finished;
        }
        const StoredTraining& first = *open.front();
        if (is_alone(first) && (compare_.differing_state(first) & ~accepted_parts(first)) == 0) {
            return &first;
        }
        // If the latest training has no siblings, the others are its earlier starts, and no rivals.
        if (!first.record.profile.has_siblings && !is_before_0_8(first.record.profile) &&
            compare_.differing_state(first) == 0) {
            open.resize(1);
        }
        if (const StoredTraining* const equal = with_equal_state(open, request_, true)) {
            return equal;
        }
        if (has_key_of_name(first) && compare_.differing_state(first) == 0) {
            return &first;
        }
        // Releases up to 0.7.0 have stored no opening state. The user has named the first of such a program's
        // trainings, and the others follow in their order.
        if (is_before_0_8(first.record.profile) && request_.named_command != 0 && request_.latest_use > 0) {
            std::ranges::reverse(open);
            return first_that(open, [this](auto& one) { return one.record.history.used_at >= request_.latest_use; });
        }
        return finished;
    }

    // Returns the training that this call stands for, which may have finished, or null if there is none.
    [[nodiscard]] const StoredTraining* best_training() const {
        if (const StoredTraining* const renamed = with_equal_state(renamed_, request_, false)) {
            return renamed;
        }
        const StoredTraining* const equal = find_among_named([this](const StoredTraining& one) {
            return (one.is_finished ? difference(one) : compare_.difference_of_launches(one)).empty();
        });
        const StoredTraining* const accepted = find_among_named([this](const StoredTraining& one) {
            return accepts_change(one) && (one.has_state() || one.is_finished || one.record.profile.has_siblings);
        });
        if (equal == nullptr) {
            return accepted;
        }
        // An equal training yields if it was a false start, or if this job has run another before its requeue.
        const bool is_false_start = !equal->has_state() && !equal->is_finished && !equal->is_running;
        const bool yields = accepted != nullptr && accepted->has_state() &&
                            (is_false_start || (is_requeued(*accepted) && !is_requeued(*equal) &&
                                                compare_.changed_variables_of(*accepted).empty()));
        return yields ? accepted : equal;
    }

    // An unseeded script builds its data from random numbers, so it can be compared only once it has the same seed.
    // Returns the training whose seed the script needs, or null.
    [[nodiscard]] const StoredTraining* training_with_needed_seed(const StoredTraining* best) const {
        const auto may_continue = [this](const StoredTraining& one) {
            return is_requeued(one) || compare_.difference_of_launches(one).empty() || accepts_change(one);
        };
        const StoredTraining* const one = best != nullptr && !best->is_finished
                                              ? best
                                              : first_that(renamed_.empty() ? named_ : renamed_, may_continue);
        if (one == nullptr || !request_.may_restart_for_seed || one->is_finished || one->record.origin.seed == 0 ||
            one->record.origin.seed == request_.origin.seed) {
            return nullptr;
        }
        return request_.origin.has_drawn || differing_parts(one->record.profile, request_.profile) != 0 ? one : nullptr;
    }

    void follow_finished(const StoredTraining& one) {
        const std::string finished = concat({"the training in ", request_.directory, " has finished"});
        if (request_.mode.kind != Mode::kLatest) {
            say(LogLevel::kWarning, {.what = concat({"starting again from the beginning: the training in ",
                                                     request_.directory, " had finished"}),
                                     .remedy = "to end the job at once in this case, pass --resume=latest"});
        } else if (request_.has_program_begun || !request_.may_refuse) {
            return;
        } else if (const std::string why = difference(one); !why.empty()) {
            choice_ = {.kind = Kind::kRefused, .subject = &one};
            say(LogLevel::kError, {.what = "--resume=latest: " + finished + ", but " + why,
                                   .remedy = "pass --resume=never to start a new training"});
        } else {
            choice_ = {.kind = Kind::kFinished, .subject = &one};
            say(LogLevel::kInfo, {finished + ", so the job ends here (--resume=latest)"});
        }
    }

    // Returns a training that the launch may not pass over unasked, or null. Among the trainings of a program that has
    // several, only the latest can object.
    [[nodiscard]] const StoredTraining* first_objector(const StoredTraining* best) const {
        const auto may_object = [this](const StoredTraining& one) {
            return one.has_state() && !one.is_running && !is_given_up(one) &&
                   one.record.history.used_at >= request_.latest_use && !objection_of(one).empty();
        };
        const auto is_candidate = [this](const StoredTraining& one) {
            return !one.is_running && !compare_.is_other_run_of_sweep(one);
        };
        const StoredTraining* const latest = first_that(named_, is_candidate);
        if (request_.mode.kind == Mode::kLatest && latest == nullptr && request_.description.declared_name.empty()) {
            return first_that(trainings_, [&](const StoredTraining& one) {
                return compare_.has_same_identity(one) && compare_.is_own_task(one) && compare_.has_same_model(one) &&
                       compare_.differing_state(one) == 0 && may_object(one);
            });
        }
        if (request_.mode.kind == Mode::kLatest && best != nullptr) {
            return nullptr;
        }
        return first_that(named_, [&](const StoredTraining& one) {
            return (&one == latest || (is_alone(one) && is_candidate(one))) && may_object(one);
        });
    }

    // Returns the difference for which a launch is refused, or "" if the call may be another of the program's
    // trainings.
    [[nodiscard]] std::string objection_of(const StoredTraining& one) const {
        if (!is_named(one) || (!accepts_change(one) && !compare_.difference_of_launches(one).empty())) {
            return difference(one);
        }
        const Profile& profile = one.record.profile;
        const std::string other_state = difference_text(compare_.differing_state(one));
        if (is_before_0_8(profile)) {
            return "an earlier release has stored it, and this call may be another of the program's trainings";
        }
        if (profile.has_siblings) {
            return one.is_over() || accepts_change(one) || fits_any_named() ? "" : other_state;
        }
        if (!one.is_over() || !request_.description.identity.empty()) {
            return other_state;
        }
        // A launch has only one --name, so a second refusal would leave the user without a remedy.
        const bool is_in_doubt = other_state.empty() && !compare_.is_named_by_key(one);
        return is_in_doubt ? "it has made its last step, and this call may be the program's next training" : "";
    }

    // If a program runs several trainings, --resume=STEP is meant only for the training that was interrupted.
    [[nodiscard]] bool is_step_meant_for(const StoredTraining* best) const {
        if (best == nullptr) {
            return request_.is_first_of_launch;
        }
        const TrainingHistory& history = best->record.history;
        const bool has_gone_back = history.abandoned_run > 0 && history.went_back_to == request_.mode.step;
        return history.launch != request_.launch && !history.has_successor && !(has_gone_back && is_requeued(*best));
    }

    // Whether the call is certainly none of the program's other trainings.
    [[nodiscard]] bool is_told_from_siblings(const StoredTraining& one) const {
        Trainings siblings;
        std::ranges::copy_if(trainings_, std::back_inserter(siblings), [this](const StoredTraining* other) {
            return other->record.profile.has_siblings && !other->is_finished && compare_.has_same_identity(*other);
        });
        return !one.record.profile.has_siblings || has_key_of_name(one) || is_alone(one) ||
               with_equal_state(siblings, request_, true) == &one;
    }

    void choose_step() {
        const std::string step = std::to_string(request_.mode.step);
        const auto has_step = [this](const StoredTraining& one) {
            return one.steps.contains(request_.mode.step);
        };
        const auto fits = [this, &has_step](const StoredTraining& one) {
            const bool is_earlier_stage = one.record.history.has_successor && !is_named(one);
            return has_step(one) && compare_.has_same_model(one) && !is_earlier_stage &&
                   (compare_.is_own_task(one) || request_.description.array_task.empty()) && is_told_from_siblings(one);
        };
        const auto* const equal =
            first_that(trainings_, [&](auto& one) { return fits(one) && difference(one).empty(); });
        const auto* const named = equal != nullptr ? equal : first_that(named_, fits);
        const StoredTraining* const found = named != nullptr ? named : first_that(trainings_, fits);
        if (found == nullptr) {
            choice_.kind = Kind::kRefused;
            say(LogLevel::kError,
                {concat({"--resume=", step, ": ", request_.directory,
                         first_that(trainings_, has_step) != nullptr
                             ? " has that step only of another model, training or array task"
                             : " has no snapshot of that step",
                         request_.is_first_of_launch ? "" : " (the step must be one of the interrupted training)",
                         "; `ddlaunch snapshots list ", command_text({request_.directory}), "` shows the choices"})});
        } else if (const StoredTraining* const seeded = training_with_needed_seed(found)) {
            choice_ = {.kind = Kind::kNeedsSeed, .subject = seeded};
        } else {
            const auto fits_too = [&](const StoredTraining& one) {
                return fits(one) && &one != found;
            };
            if (equal == nullptr && !has_key_of_name(*found) && first_that(trainings_, fits_too) != nullptr) {
                say(LogLevel::kWarning,
                    {concat({"several trainings have step ", step, "; this launch takes ",
                             wire::training_name(found->record.history.key), ", and --name chooses another"})});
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
        const std::string why = difference(one);
        // With an identity, an edit shows only later, as in an optimiser that the framework has yet to build.
        choice_.accepts_change = choice_.goes_back || (accepts_change(one) && accepted_parts(one) == kAllParts) ||
                                 (accepts_change(one) && (!why.empty() || !request_.description.identity.empty()));
        if (one.steps.empty()) {
            return;
        }
        if (!why.empty()) {
            const bool is_asked = request_.mode.is_explicit() && renamed_.empty();
            say(renamed_.empty() ? LogLevel::kWarning : LogLevel::kInfo,
                {concat({"continuing the training ", is_asked ? "as --resume asks" : "of this requeued job",
                         ", although ", why})});
        } else if (!compare_.is_own_task(one)) {
            say(LogLevel::kInfo, {"continuing the training of another array task"});
        } else if (!compare_.has_same_arguments(one)) {
            say(LogLevel::kInfo,
                {.what = concat({"continuing the training with this ",
                                 request_.description.declared_name.empty() ? "identity" : "name", ", although ",
                                 argument_difference(one.record.description.arguments,
                                                     recorded_description(request_.description).arguments)}),
                 .remedy = "to start a new training instead, pass --resume=never"});
        }
    }

    // Lets a new training replace the finished ones of the same launch command. A new trial of a search has the earlier
    // trials as siblings, even as the first training of a launch.
    void relate_to_stored() {
        for (const StoredTraining* one : named_) {
            if (!compare_.is_own_task(*one) || !compare_.difference_of_launches(*one).empty()) {
                continue;
            }
            const TrainingHistory& history = one->record.history;
            if (one->is_finished) {
                choice_.predecessor = choice_.predecessor != 0 ? choice_.predecessor : history.key;
            }
            // A finished training that still has a preserved snapshot keeps its record, since the snapshot needs it.
            if (one->is_finished && one->steps.empty()) {
                choice_.superseded.push_back(history.key);
            }
            choice_.has_siblings |= !one->is_finished && (one->record.profile.has_siblings ||
                                                          (history.has_ended && request_.mode.kind != Mode::kNever));
        }
    }

    // Tells the user about a further snapshot that this call does not use, and prefers one of its own name. Once a
    // call has found its own snapshots, only other starts of that training are worth a word.
    void name_what_is_passed_over() {
        const bool has_steps = choice_.subject != nullptr && !choice_.subject->steps.empty();
        const StoredTraining* const own = has_steps ? choice_.subject : nullptr;
        const auto is_passed = [this, own](const StoredTraining& one) {
            const TrainingHistory& history = one.record.history;
            const bool is_related = own == nullptr ? compare_.has_same_identity(one) || !history.has_successor
                                                   : difference(one).empty() && !one.record.profile.has_siblings;
            return is_related && &one != choice_.subject && !one.is_finished && history.launch != request_.launch &&
                   one.furthest_step() > (own != nullptr ? own->furthest_step() : 0);
        };
        const StoredTraining* one = first_that(named_, is_passed);
        const bool is_quiet = choice_.kind == Kind::kFinished || (!request_.may_refuse && request_.latest_use > 0);
        one = one != nullptr || is_quiet ? one : first_that(trainings_, is_passed);
        if (one == nullptr) {
            return;
        }
        std::string why = difference(*one);
        if (why.empty()) {
            why = one->is_running                    ? "another job is running that training"
                  : one->record.profile.has_siblings ? "ddlaunch cannot tell it from the program's other trainings"
                                                     : "the training has been started anew";
        }
        const bool can_load = can_continue(*one) && (!is_named(*one) || is_told_from_siblings(*one));
        // A training with another name and another opening state is most likely another experiment.
        const bool is_similar = is_named(*one) ? !compare_.is_other_run_of_sweep(*one)
                                               : compare_.is_own_task(*one) && compare_.differing_state(*one) == 0;
        say(is_similar ? LogLevel::kWarning : LogLevel::kInfo,
            {.what = concat({choice_.kind == Kind::kNew ? "starting a new training, and " : "",
                             "not using the snapshot of step ", std::to_string(one->furthest_step()), " in ",
                             request_.directory, ": ", why}),
             .remedy = concat({can_load ? concat({"to continue from it, pass ", flags_to_name(*one), "; "}) : "",
                               "to delete it, run `ddlaunch snapshots discard ", command_text({request_.directory}),
                               " ", wire::training_name(one->record.history.key), "`"})});
    }

    // Whether any flags would let this launch continue the training. Among several trainings, or after a training's
    // last step, a call with another opening state may be another training, whatever the user has passed.
    [[nodiscard]] bool can_continue(const StoredTraining& one) const {
        const bool may_differ = one.record.profile.has_siblings
                                    ? !is_named(one) || is_alone(one) || fits_any_named()
                                    : !one.is_over() || !request_.description.identity.empty();
        return compare_.has_same_model(one) && compare_.has_same_identity(one) && !one.is_running &&
               (may_differ || compare_.differing_state(one) == 0);
    }

    // Returns the --name, and if need be the --resume, with which this launch would continue the training.
    [[nodiscard]] std::string flags_to_name(const StoredTraining& one) const {
        const std::string& declared = one.record.description.declared_name;
        const auto has_that_name = [&one, &declared](const StoredTraining& other) {
            return &other != &one && other.record.description.declared_name == declared;
        };
        const bool is_unique = !declared.empty() && !wire::training_in_name(declared) && !is_named(one) &&
                               compare_.is_own_task(one) && first_that(trainings_, has_that_name) == nullptr;
        const bool needs_resume =
            !compare_.difference_of_launches(one).empty() || is_stopped_by_program(one) ||
            (compare_.differing_state(one) != 0 && (!one.record.profile.has_siblings || is_alone(one)));
        return concat({command_text({"--name=" + (is_unique ? declared : wire::training_name(one.record.history.key))}),
                       needs_resume && request_.mode.kind != Mode::kLatest ? " --resume=latest" : ""});
    }

    // Returns the remedy of a refusal, which needs no --name if --resume=latest can only mean this training.
    [[nodiscard]] std::string flags_to_continue(const StoredTraining& one) const {
        if (is_before_0_8(one.record.profile) && is_named(one) && !is_alone(one)) {
            const auto earliest = std::ranges::min_element(named_, {}, [this](const StoredTraining* other) {
                return std::pair(!other->has_state() || is_given_up(*other), other->record.history.used_at);
            });
            return flags_to_name(**earliest) + " (or the name of the first training that the program does not skip)";
        }
        const StateParts parts = compare_.differing_state(one);
        const bool is_accepted = compare_.has_visible_cause(one) || (parts & (kShapes | kOptimizer)) == 0;
        const bool is_only_choice = one.record.profile.has_siblings || named_.size() == 1;
        const bool is_enough = request_.mode.kind != Mode::kLatest && is_accepted && is_only_choice &&
                               !compare_.may_be_other_run_of_sweep(one) &&
                               (!one.is_over() || one.record.profile.has_siblings);
        return is_enough ? "--resume=latest" : flags_to_name(one);
    }

    void refuse(const StoredTraining& one, const std::string& why) {
        const std::string step = one.steps.empty() ? "" : " at step " + std::to_string(one.furthest_step());
        std::string remedy = "pass --resume=never to start a new training";
        if (one.is_running) {
            remedy = "pass another --name to start a second training beside it, or stop that job and launch again";
        } else if (can_continue(one)) {
            remedy = concat({"pass ", flags_to_continue(one), " to continue it, a new --name to start a second ",
                             "training beside it, or --resume=never to start anew"});
        }
        choice_ = {.kind = Kind::kRefused, .subject = &one};
        say(LogLevel::kError, {.what = concat({request_.directory, " has an unfinished training", step, ", but ", why}),
                               .remedy = remedy});
    }
    void say(LogLevel level, UserMessage message) {
        choice_.lines.push_back({level, std::move(message)});
    }

    const ChoiceRequest request_;
    const LaunchComparison compare_{request_};
    // The stored trainings. The one whose key is the --name comes first, then those that run, and those of this job.
    // Among equals, the latest comes first.
    Trainings trainings_;
    Trainings named_;  // Those of `trainings_` that have the call's name.
    // If a requeued job finds none of its name, these are the trainings that its step had under other arguments.
    Trainings renamed_;
    std::uint64_t given_up_before_ = 0;
    TrainingChoice choice_;
};

}  // namespace

TrainingChoice choose_training(const std::vector<StoredTraining>& stored, const ChoiceRequest& request) {
    return TrainingChooser(stored, request).choose();
}

const StoredTraining* training_before_requeue(const std::vector<StoredTraining>& stored, const ChoiceRequest& request) {
    return with_equal_state(trainings_of_requeued_step(stored, request), request, false);
}

}  // namespace ddl::state
