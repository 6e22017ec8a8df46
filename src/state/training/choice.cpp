#include "state/training/choice.hpp"

#include <algorithm>
#include <array>
#include <tuple>
#include <utility>

#include "base/concat.hpp"
#include "state/training/arguments.hpp"
#include "wire/snapshot_name.hpp"

namespace ddl::state {
namespace {

using Trainings = std::vector<const StoredTraining*>;

constexpr std::size_t kMaxShownCommand = 300;

std::string shown_command(const std::vector<std::string>& arguments) {
    const std::string text = command_text(arguments);
    return concat({"`", text.substr(0, kMaxShownCommand), text.size() > kMaxShownCommand ? "..." : "", "`"});
}

// Returns a sentence that shows the earlier and the present command. If the earlier command is long, "..." replaces the
// equal arguments between the program and the flag that precedes the first difference.
std::string argument_difference(std::vector<std::string> earlier, std::vector<std::string> now) {
    const auto equal = std::ranges::mismatch(earlier, now).in1 - earlier.begin();
    if (command_text(earlier).size() > kMaxShownCommand && equal > 2) {
        for (auto* const arguments : {&earlier, &now}) {
            arguments->erase(arguments->begin() + 1, arguments->begin() + equal - 1);
            arguments->insert(arguments->begin() + 1, "...");
        }
    }
    return concat({"the command was ", shown_command(earlier), ", and is now ", shown_command(now)});
}

std::string task_name(const Description& description) {
    if (description.array_task.empty()) {
        return "a job outside any array";
    }
    return concat({"array task ", description.array_task, description.job.empty() ? "" : " of job ", description.job});
}

std::uint64_t furthest_step(const StoredTraining* training) {
    return training == nullptr || training->steps.empty() ? 0 : *training->steps.rbegin();
}

// Describes the first source or settings file that has changed since the `earlier` launch, or returns "" if none has.
// Modules are matched by name, since the program may now import them from another path. A newly imported module does
// not count as a change, since a program may import some modules only when it resumes.
std::string file_difference(const Description& earlier, const ChoiceRequest& request) {
    const std::vector<SourceFile>& present = request.description.files;
    for (const SourceFile& file : earlier.files) {
        const auto same = std::ranges::find_if(present, [&file](const SourceFile& other) {
            return file.module.empty() ? other.path == file.path : other.module == file.module;
        });
        const std::string digest = same != present.end() ? same->digest : request.digest_of(file.path);
        if (file.digest.empty() || digest != file.digest) {
            return file.path + " has changed";
        }
    }
    for (const SourceFile& file : present) {
        const bool is_known = std::ranges::count(earlier.files, file.path, &SourceFile::path) > 0;
        if (file.module.empty() && !is_known && !is_output_of(earlier, file)) {
            return "it did not read " + file.path;
        }
    }
    return "";
}

// Whether a path on the command line looks like a checkpoint, rather than like data or a scratch folder. `text` holds
// the path and the flag before it.
bool speaks_of_checkpoint(std::string_view text) {
    constexpr std::array<std::string_view, 7> kSigns{"resume", "restore", "load",        "checkpoint",
                                                     "ckpt",   ".pt",     ".safetensors"};
    return std::ranges::any_of(kSigns, [text](std::string_view sign) { return text.find(sign) != text.npos; });
}

class TrainingChooser {
public:
    TrainingChooser(const std::vector<StoredTraining>& stored, const ChoiceRequest& request)
        : stored_(stored), request_(request), now_(recorded_description(request.description)) {
        for (const StoredTraining& training : stored) {
            if (is_own_task(training) || !request.ignores_other_tasks) {
                (may_be_this_call(training) ? candidates_ : of_other_calls_).push_back(&training);
            }
        }
        std::ranges::stable_sort(candidates_, std::greater(), [this](const StoredTraining* one) {
            return std::tuple(is_requeued(*one), is_own_task(*one), has_equal_arguments(*one), has_same_arguments(*one),
                              changes_since(*one).empty(), one->record.history.used_at);
        });
        matches_ = candidates_where([this](const StoredTraining& one) { return difference(one).empty(); });
        const auto needs_evidence = [this](const StoredTraining* one) {
            return !request_.mode.is_explicit() && !is_requeued(*one) && !changes_since(*one).empty();
        };
        std::erase_if(matches_, needs_evidence);
    }

    TrainingChoice choose() {
        switch (effective_mode()) {
            case ResumeMode::Kind::kAuto:
                choose_unasked();
                break;
            case ResumeMode::Kind::kLatest:
                choose_latest();
                break;
            case ResumeMode::Kind::kStep:
                choose_step();
                break;
            case ResumeMode::Kind::kNever:
                break;
        }
        if (choice_.kind == TrainingChoice::Kind::kNew) {
            inherit_distinctions();
            follow_finished_matches();
        }
        if (choice_.kind == TrainingChoice::Kind::kNew || choice_.kind == TrainingChoice::Kind::kContinue) {
            name_what_is_passed_over();
        }
        return std::move(choice_);
    }

    [[nodiscard]] bool has_requeued_match() const {
        return !matches_.empty() && is_requeued(*matches_.front());
    }

private:
    // ---- comparing a stored training with this launch

    [[nodiscard]] bool has_equal_arguments(const StoredTraining& one) const {
        const std::vector<std::string>& earlier = one.record.description.arguments;
        return are_same_arguments(earlier, now_.arguments) || is_child_command_of(earlier, now_.arguments) ||
               (!one.is_finished && are_same_arguments(earlier, without_resume_switch(now_.arguments)));
    }
    // Whether this launch has the same arguments as the stored training. After a requeue, or with an explicit --resume
    // as in a chain of jobs, timestamps and job ids are ignored, because the same batch script passes new ones each
    // time.
    [[nodiscard]] bool has_same_arguments(const StoredTraining& one) const {
        const bool is_same_script = is_of_earlier_attempt(one) || (request_.mode.is_explicit() && !one.is_running);
        return has_equal_arguments(one) || (is_same_script && differ_only_in_time_or_job(one.record.description, now_));
    }
    [[nodiscard]] bool is_own_task(const StoredTraining& one) const {
        return one.record.description.array_task == now_.array_task;
    }
    [[nodiscard]] bool is_of_earlier_attempt(const StoredTraining& one) const {
        return !now_.job.empty() && one.record.description.job == now_.job && is_own_task(one) &&
               now_.requeues > one.record.description.requeues;
    }
    [[nodiscard]] bool is_requeued(const StoredTraining& one) const {
        return is_of_earlier_attempt(one) && has_same_arguments(one);
    }
    // Whether this call may take over a training of resumable(). Only that function and the trainers have stored a
    // digest of their model's shapes, and the trainers' records have remarks.
    [[nodiscard]] bool takes_over_resumable(const StoredTraining& one) const {
        constexpr std::size_t kDigestLength = 16;
        const std::string& model = one.record.description.model;
        return request_.continues_resumable && model != now_.model && model.size() == kDigestLength &&
               one.record.remarks.empty();
    }
    [[nodiscard]] bool has_same_model(const StoredTraining& one) const {
        return one.record.description.model == now_.model || takes_over_resumable(one);
    }
    [[nodiscard]] bool fits_this_job(const StoredTraining& one) const {
        return has_same_model(one) && (is_own_task(one) || now_.array_task.empty());
    }
    [[nodiscard]] bool has_same_name(const StoredTraining& one) const {
        return one.record.description.named_by == now_.named_by && one.record.description.identity == now_.identity;
    }
    [[nodiscard]] std::vector<std::string> changes_since(const StoredTraining& one) const {
        return changed_variables(one.record.origin, request_.digest_of_variable);
    }
    [[nodiscard]] bool has_same_fresh_state(const StoredTraining& one) const {
        return one.record.origin.fresh_state == request_.origin.fresh_state;
    }

    // Returns the stored training's profile, adjusted for a comparison with this call. Its directory trait is replaced
    // by this call's, because the training was found in this call's directory, even if that directory has been moved.
    [[nodiscard]] Profile profile_of(const StoredTraining& one) const {
        Profile profile = one.record.profile;
        if (profile.traits.size() < kTraitCount) {
            return {};
        }
        if (profile.distinctions.empty()) {
            add_stored_siblings(profile, one.record);
        }
        // The port to Training changes the traits. They are still needed to tell the training from its siblings.
        if (profile.distinctions.empty() && takes_over_resumable(one)) {
            return {};
        }
        const auto take_from_call = [this, &profile](Trait trait) {
            const auto index = static_cast<std::size_t>(trait);
            profile.traits[index] = request_.call.profile.traits[index];
        };
        take_from_call(Trait::kDirectory);
        if (has_same_arguments(one)) {
            take_from_call(Trait::kArguments);
        }
        // A training that the program has left unfinished counts as over only if the program went on to another
        // training. Otherwise the program may just have stopped at a time limit.
        profile.was_left = profile.was_left && one.record.history.has_successor;
        return profile;
    }

    // Adds to `profile` how it differs from its siblings (the program's other trainings) that are stored in the
    // directory. The record itself may lack this information, if it is a node's copy or if the siblings ran only in a
    // later launch.
    void add_stored_siblings(Profile& profile, const TrainingRecord& record) const {
        for (const StoredTraining& other : stored_) {
            const Profile& sibling = other.record.profile;
            if (sibling.distinctions.empty() || other.record.description.identity != record.description.identity) {
                continue;
            }
            if (other.record.history.launch == record.history.launch) {
                add_distinction(profile, differing_traits(profile, sibling));
            } else if (other.record.history.used_at > record.history.used_at && difference_of_launches(other).empty()) {
                for (const TraitSet distinction : sibling.distinctions) {
                    add_distinction(profile, distinction);
                }
            }
        }
    }

    // Whether this call's traits (data, settings, shapes and so on) are compared with those of the stored training.
    // They are not compared with a finished training: its record means that the whole program has finished, and it has
    // no state that could be loaded by mistake. The exception is a preserved snapshot that the user asks for with
    // --resume=STEP.
    [[nodiscard]] bool are_traits_compared(const StoredTraining& one) const {
        const bool is_asked_for =
            request_.mode.kind == ResumeMode::Kind::kStep && one.steps.contains(request_.mode.step);
        return !request_.is_byte_interface && (!one.is_finished || is_asked_for) && has_same_name(one);
    }

    [[nodiscard]] bool may_be_this_call(const StoredTraining& one) const {
        // A training that has another name and was followed by a further training is an earlier stage of the program,
        // such as an earlier fold of a cross-validation. The program may skip that stage now.
        if (!has_same_name(one) && one.record.history.has_successor) {
            return false;
        }
        if (one.record.profile.traits.empty()) {
            return one.record.description.call == request_.call_number_of_0_4;
        }
        return !are_traits_compared(one) || is_singled_out(profile_of(one), request_.call);
    }

    // Returns the checkpoint that this launch is told to start from and the earlier launch was not, or "" if there is
    // none.
    [[nodiscard]] std::string newly_named_checkpoint(const Description& earlier) const {
        if (!now_.checkpoint.empty()) {
            return now_.checkpoint == earlier.checkpoint ? "" : now_.checkpoint;
        }
        if (request_.call.has_loaded_checkpoint && now_.named_by != NamedBy::kDirectory) {
            for (std::size_t at = 1; at < now_.arguments.size(); ++at) {
                const std::string& argument = now_.arguments[at];
                if (std::ranges::count(earlier.arguments, argument) == 0 &&
                    speaks_of_checkpoint(now_.arguments[at - 1] + argument) && request_.names_a_path(argument)) {
                    return argument;
                }
            }
        }
        return "";
    }

    // Returns the reason why this launch must not continue the stored training automatically, or "" if it may do so.
    [[nodiscard]] std::string difference(const StoredTraining& one) const {
        if (std::string reason = difference_of_launches(one); !reason.empty() || !are_traits_compared(one)) {
            return reason;
        }
        const Profile profile = profile_of(one);
        const bool is_edit_excused = is_requeued(one) && !file_difference(one.record.description, request_).empty();
        if (profile.traits.empty() || is_edit_excused ||
            is_recognised(profile, one.record.history.has_ended, request_.call)) {
            return "";
        }
        return "the training now differs in its " + traits_text(differing_traits(profile, request_.call.profile));
    }

    [[nodiscard]] std::string difference_of_launches(const StoredTraining& one) const {
        const Description& earlier = one.record.description;
        if (!has_same_name(one)) {
            return earlier.identity.empty() ? "it had no identity"
                                            : concat({"its identity was \"", earlier.identity.substr(0, 200), "\""});
        }
        const bool is_in_array = !now_.array_task.empty() || !is_own_task(one);
        const bool needs_arguments = now_.named_by == NamedBy::kCommand || !is_own_task(one) ||
                                     (now_.named_by == NamedBy::kDirectory && is_in_array);
        if (needs_arguments && !has_same_arguments(one)) {
            const std::string files = now_.named_by == NamedBy::kCommand ? file_difference(earlier, request_) : "";
            return concat({files, files.empty() ? "" : "; ", argument_difference(earlier.arguments, now_.arguments)});
        }
        if (!has_same_model(one)) {
            return "its model had other parameters";
        }
        if (is_requeued(one)) {
            return "";
        }
        if (const std::string checkpoint = newly_named_checkpoint(earlier); !checkpoint.empty()) {
            return "this launch names the checkpoint " + checkpoint;
        }
        return now_.named_by == NamedBy::kCommand ? file_difference(earlier, request_) : "";
    }

    [[nodiscard]] Trainings candidates_where(const std::function<bool(const StoredTraining&)>& is_wanted) const {
        Trainings found = candidates_;
        std::erase_if(found, [&is_wanted](const StoredTraining* one) { return !is_wanted(*one); });
        return found;
    }

    // Whether several stored trainings match this call equally well. They may then differ in something that ddlaunch
    // cannot see, so none of them can be chosen safely.
    [[nodiscard]] bool is_ambiguous() const {
        const StoredTraining& best = *matches_.front();
        if (is_requeued(best) || best.record.history.launch == request_.launch) {
            return false;
        }
        Trainings equals = matches_;
        std::erase_if(equals, [this, &best](const StoredTraining* one) {
            return is_own_task(*one) != is_own_task(best) || has_same_arguments(*one) != has_same_arguments(best);
        });
        return equals.size() > 1 && std::ranges::any_of(equals, [&best](const StoredTraining* one) {
                   return one->record.history.has_twin ||
                          one->record.description.array_task != best.record.description.array_task;
               });
    }

    // ---- choosing

    // Returns the --resume mode that applies to this call. --resume=never and --resume=STEP act only once, so a
    // requeued job does not start anew or go back a second time. If a program runs several trainings, --resume=STEP
    // applies only to the training that was interrupted.
    [[nodiscard]] ResumeMode::Kind effective_mode() const {
        const StoredTraining* const match = matches_.empty() ? nullptr : matches_.front();
        if (match != nullptr && match->record.history.launch == request_.launch) {
            return ResumeMode::Kind::kAuto;
        }
        if (request_.mode.kind == ResumeMode::Kind::kNever && match != nullptr && is_requeued(*match)) {
            return ResumeMode::Kind::kAuto;
        }
        if (request_.mode.kind != ResumeMode::Kind::kStep) {
            return request_.mode.kind;
        }
        if (match == nullptr) {
            return step_mode_after_edit();
        }
        const TrainingHistory& history = match->record.history;
        const bool has_gone_back = history.abandoned_run > 0 && history.went_back_to == request_.mode.step;
        const bool is_done = (has_gone_back && is_requeued(*match)) || history.has_successor;
        return is_done ? ResumeMode::Kind::kAuto : ResumeMode::Kind::kStep;
    }

    [[nodiscard]] ResumeMode::Kind step_mode_after_edit() const {
        const Trainings own =
            candidates_where([this](const StoredTraining& one) { return may_be_latest(one) && !one.is_finished; });
        if (own.empty()) {
            return request_.is_first_of_launch ? ResumeMode::Kind::kStep : ResumeMode::Kind::kAuto;
        }
        if (own.front()->record.history.has_successor) {
            return ResumeMode::Kind::kLatest;
        }
        const bool is_meant = request_.is_first_of_launch || own.front()->steps.contains(request_.mode.step);
        return is_meant ? ResumeMode::Kind::kStep : ResumeMode::Kind::kAuto;
    }

    // Returns an unfinished training that this job ran before it was requeued, if it is unclear whether this call is
    // the same training, for example because the run's name has changed. Returns null if there is no such doubt.
    [[nodiscard]] const StoredTraining* doubt_after_requeue() const {
        const bool is_exact = !matches_.empty() && has_equal_arguments(*matches_.front());
        if (is_exact || now_.named_by != NamedBy::kCommand) {
            return nullptr;
        }
        const Trainings similar = candidates_where([this](const StoredTraining& one) {
            return is_of_earlier_attempt(one) && has_same_name(one) && has_same_model(one) && !one.is_running &&
                   differ_only_in_labels(one.record.description, now_);
        });
        if (similar.empty() || similar.front()->steps.empty() || similar.front()->record.history.has_ended) {
            return nullptr;
        }
        const TrainingRecord& best = similar.front()->record;
        const bool has_rival = std::ranges::any_of(matches_, [&best](const StoredTraining* one) {
            return one->record.history.launch != best.history.launch &&
                   one->record.description.requeues == best.description.requeues;
        });
        const bool would_lose_all = !has_same_arguments(*similar.front()) && !request_.call.has_loaded_checkpoint;
        return has_rival || would_lose_all ? similar.front() : nullptr;
    }

    void follow_finished_matches() {
        for (const StoredTraining* match : matches_) {
            if (!match->is_finished || !is_own_task(*match)) {
                continue;
            }
            choice_.predecessor = choice_.predecessor != 0 ? choice_.predecessor : match->record.history.key;
            // Keep the record of a finished training that still has a preserved snapshot, since the snapshot needs it.
            if (match->steps.empty()) {
                choice_.superseded.push_back(match->record.history.key);
            }
        }
    }

    // Lets a new training note the traits in which it differs from stored trainings of the same command. For example, a
    // new trial of a hyperparameter search has earlier trials as siblings, even if it is the first training of this
    // launch.
    void inherit_distinctions() {
        for (const StoredTraining& one : stored_) {
            const bool may_be_sibling =
                !one.record.profile.distinctions.empty() ||
                (one.record.history.has_ended && request_.mode.kind != ResumeMode::Kind::kNever);
            if (are_traits_compared(one) && may_be_sibling && has_same_arguments(one)) {
                const TraitSet distinction = differing_traits(profile_of(one), request_.call.profile);
                if ((distinction & kInputTraits) != 0 && difference_of_launches(one).empty()) {
                    add_distinction(choice_.profile, distinction);
                }
            }
        }
    }

    void choose_unasked() {
        if (const StoredTraining* const doubt = doubt_after_requeue()) {
            refuse({"this requeued job has a snapshot of step ", std::to_string(furthest_step(doubt)), " in ",
                    request_.directory, " that may be of another training: ",
                    argument_difference(doubt->record.description.arguments, now_.arguments),
                    "; keep the arguments the same, or choose with --resume=latest or --resume=never"});
            return;
        }
        if (matches_.empty()) {
            return;
        }
        const StoredTraining& best = *matches_.front();
        if (best.is_running) {
            choice_.has_twin = true;
            has_explained_ = true;
            say(is_own_task(best) ? LogLevel::kWarning : LogLevel::kInfo,
                {is_own_task(best) ? "another job" : task_name(best.record.description),
                 " is running this training in ", request_.directory, ", so this job starts one of its own"});
        } else if (is_ambiguous()) {
            choice_.has_twin = true;
            reason_ = "several trainings have this command, and ddlaunch cannot tell which one to continue";
        } else if (best.is_finished) {
            say(LogLevel::kWarning,
                {"starting again from the beginning: the training in ", request_.directory, " had finished"},
                "to end the job at once in this case, pass --resume=latest");
        } else {
            continue_with(best);
        }
    }

    // Whether --resume=latest may continue the stored training although the command or the program's files have
    // changed. If nothing has changed and the training still does not match, its traits differ, so it is another of the
    // program's trainings and must not be continued.
    [[nodiscard]] bool may_be_latest(const StoredTraining& one) const {
        const bool is_of_this_command = has_same_arguments(one) && (one.is_finished || !one.steps.empty());
        const bool has_state = is_own_task(one) && !one.is_finished && !one.is_running && !one.steps.empty();
        return has_same_name(one) && has_same_model(one) && (is_of_this_command || has_state) &&
               (one.is_finished || newly_named_checkpoint(one.record.description).empty()) &&
               !difference_of_launches(one).empty();
    }

    void choose_latest() {
        Trainings allowed = matches_;
        std::ranges::copy(candidates_where([this](const StoredTraining& one) { return may_be_latest(one); }),
                          std::back_inserter(allowed));
        const auto is_false_start = [this](const StoredTraining* one) {
            const wire::LaunchId launch = one->record.history.launch;
            const bool is_of_earlier_job = launch != 0 && launch != request_.launch && !is_requeued(*one);
            return is_of_earlier_job && one->steps.empty() && !one->is_finished && !one->is_running;
        };
        if (const auto next = std::ranges::find_if_not(allowed, is_false_start);
            next != allowed.end() && !(*next)->is_finished) {
            allowed.erase(allowed.begin(), next);
        }
        if (allowed.empty()) {
            return;
        }
        const StoredTraining& best = *allowed.front();
        if (!is_own_task(best) && (best.is_running || (!matches_.empty() && is_ambiguous()))) {
            // The tasks of this job array run side by side, so this task must not take over another task's training.
            choose_unasked();
        } else if (!best.is_finished) {
            continue_with(best);
        } else if (!request_.has_program_begun) {
            choice_.kind = TrainingChoice::Kind::kFinished;
            say(LogLevel::kInfo,
                {"the training in ", request_.directory, " has finished, so the job ends here (--resume=latest)"});
        }
    }

    void choose_step() {
        const std::uint64_t step = request_.mode.step;
        const auto has_step = [step](const StoredTraining* one) {
            return one->steps.contains(step);
        };
        Trainings allowed = matches_;  // Trainings that match this launch are searched for the step first.
        std::ranges::copy(candidates_where([this](const StoredTraining& one) { return fits_this_job(one); }),
                          std::back_inserter(allowed));
        if (const auto found = std::ranges::find_if(allowed, has_step); found != allowed.end()) {
            choice_.goes_back = true;
            const Trainings holders =
                candidates_where([&has_step](const StoredTraining& one) { return has_step(&one); });
            const bool is_only_match =
                found < allowed.begin() + std::ssize(matches_) && std::ranges::count_if(matches_, has_step) == 1;
            if (holders.size() > 1 && !is_only_match) {
                say(LogLevel::kWarning, {"several trainings have step ", std::to_string(step), "; this launch takes ",
                                         wire::training_name((*found)->record.history.key),
                                         ", and would take the next one if that were discarded"});
            }
            continue_with(**found);
            return;
        }
        const bool is_foreign =
            std::ranges::any_of(candidates_, has_step) || std::ranges::any_of(of_other_calls_, has_step);
        refuse({"--resume=", std::to_string(step), ": ", request_.directory,
                is_foreign ? " has that step only of another model, training or array task"
                           : " has no snapshot of that step",
                request_.is_first_of_launch ? "" : " (the step must be one of the interrupted training)",
                "; `ddlaunch snapshots list ", command_text({request_.directory}), "` shows the choices"});
    }

    void continue_with(const StoredTraining& one) {
        const Description& earlier = one.record.description;
        if (one.is_running) {
            refuse({"another job is running the training in ", request_.directory,
                    "; stop it first, or pass --resume=never to start one beside it"});
            return;
        }
        choice_.kind = TrainingChoice::Kind::kContinue;
        choice_.continued = &one;
        choice_.profile = profile_of(one);
        if (one.is_finished) {
            choice_.superseded.push_back(one.record.history.key);
        }
        if (one.steps.empty()) {
            return;
        }
        if (!is_own_task(one)) {
            say(LogLevel::kInfo,
                {task_name(now_), " continues the training of ", task_name(earlier), ", which has ended"});
        }
        if (const std::string reason = difference(one); !reason.empty()) {
            say(LogLevel::kWarning, {"continuing the training as --resume asks, although ", reason});
        } else if (!has_same_arguments(one)) {
            const bool has_identity = now_.named_by == NamedBy::kIdentity;
            say(has_identity ? LogLevel::kInfo : LogLevel::kWarning,
                {"continuing the training ", has_identity ? "with this identity" : "in this directory", ", although ",
                 argument_difference(earlier.arguments, now_.arguments)},
                kStartAnewRemedy);
        } else if (!changes_since(one).empty()) {
            say(LogLevel::kWarning, {"continuing the training although ", change_text(changes_since(one))});
        }
    }

    // ---- lines

    // Tells the user about the most advanced snapshot in the directory that this launch does not use. Snapshots of the
    // program's other trainings are not mentioned. If the launch continues a training, those of other array tasks are
    // not mentioned either.
    void name_what_is_passed_over() {
        const StoredTraining* const continued = choice_.continued;
        Trainings passed = candidates_where([this, continued](const StoredTraining& one) {
            const wire::LaunchId launch = one.record.history.launch;
            const bool is_sibling =
                launch == request_.launch ||
                (continued != nullptr && launch == continued->record.history.launch && !has_same_name(one));
            return !is_sibling && &one != continued && !one.is_finished &&
                   furthest_step(&one) > furthest_step(continued) && (is_own_task(one) || continued == nullptr);
        });
        if (passed.empty() && continued == nullptr && !request_.call.follows_steps) {
            std::ranges::copy_if(of_other_calls_, std::back_inserter(passed), [](const StoredTraining* one) {
                return !one->steps.empty() && !one->record.history.has_ended;
            });
        }
        if (passed.empty() || has_explained_) {
            return;
        }
        const StoredTraining& one = **std::ranges::max_element(passed, {}, [this](const StoredTraining* other) {
            return std::tuple(is_own_task(*other), has_same_arguments(*other), furthest_step(other));
        });
        const std::string step = std::to_string(furthest_step(&one));
        const bool can_load = may_be_this_call(one) && fits_this_job(one);
        say(is_own_task(one) ? LogLevel::kWarning : LogLevel::kInfo,
            {continued == nullptr ? "starting a new training, and " : "", "not using the snapshot of step ", step,
             " in ", request_.directory, ": ", reason_for_passing(one)},
            concat({can_load ? concat({"to continue from it, pass --resume=", step, "; "}) : "",
                    "to delete it, run `ddlaunch snapshots discard ", command_text({request_.directory}), " ",
                    wire::training_name(one.record.history.key), "`"}));
    }

    [[nodiscard]] std::string reason_for_passing(const StoredTraining& one) const {
        if (!may_be_this_call(one)) {
            return "it may belong to another of this program's trainings";
        }
        if (std::string reason = difference(one); !reason.empty()) {
            return reason;
        }
        if (request_.mode.kind == ResumeMode::Kind::kNever) {
            return "--resume=never asks for that";
        }
        if (!changes_since(one).empty()) {
            return change_text(changes_since(one)) +
                   (has_same_fresh_state(one) ? ", and ddlaunch cannot test whether that matters"
                                              : ", and the training now starts from other weights, settings or data");
        }
        return reason_.empty() ? "a later launch has started this training anew" : reason_;
    }

    void say(LogLevel level, std::initializer_list<std::string_view> parts, std::string remedy = "") {
        choice_.lines.push_back({level, {.what = concat(parts), .remedy = std::move(remedy)}});
    }

    void refuse(std::initializer_list<std::string_view> parts) {
        choice_ = {.kind = TrainingChoice::Kind::kRefused};
        say(LogLevel::kError, parts);
    }

    const std::vector<StoredTraining>& stored_;
    const ChoiceRequest& request_;
    const Description now_;
    // The stored trainings that could be this call's training, with the most likely one first.
    Trainings candidates_;
    Trainings of_other_calls_;
    // The candidates that this launch may continue without an explicit --resume.
    Trainings matches_;
    TrainingChoice choice_;
    // Tells the user why a matching training is not continued.
    std::string reason_;
    // Whether a message has already told the user why a new training starts.
    bool has_explained_ = false;
};

}  // namespace

TrainingChoice choose_training(const std::vector<StoredTraining>& stored, const ChoiceRequest& request) {
    return TrainingChooser(stored, request).choose();
}

bool has_requeued_training(const std::vector<StoredTraining>& stored, const ChoiceRequest& request) {
    return TrainingChooser(stored, request).has_requeued_match();
}

bool is_output_of(const Description& earlier, const SourceFile& file) {
    return file.module.empty() && std::ranges::count(earlier.files, file.path, &SourceFile::path) == 0 &&
           std::ranges::count(earlier.outputs, output_pattern(file.path)) > 0;
}

}  // namespace ddl::state
