#include "state/check/resume_guard.hpp"

#include <array>
#include <bit>

#include "base/concat.hpp"
#include "base/text.hpp"
#include "ddlaunch/collectives.hpp"
#include "state/check/notes.hpp"
#include "state/engine/free_restart.hpp"
#include "state/engine/refusal.hpp"
#include "worker/agent_notes.hpp"

namespace ddl::state {

// The first resume of a launch leaves its run number with the agents. A snapshot with a lower number is from an earlier
// launch, and only such a snapshot can precede a change that the user has accepted.
void ResumeGuard::on_resumed(const Resume& resume) {
    resume_ = resume;
    if (const ddlaunch::World& world = engine_.session().world; resume.is_explicit && world.rank == 0) {
        const std::string key = name_for("first-run");
        const std::optional<std::int64_t> first_run = parse_integer(worker::note_text(key));
        if (!first_run) {
            worker::put_note(world.generation, key, std::to_string(resume.run));
        }
        is_change_accepted_ = !first_run || std::cmp_less(resume.found.run, *first_run);
    }
}

void ResumeGuard::conclude(const std::function<void(const Verdict&)>& report) {
    Verdict verdict = check_.agree_on_verdict();
    const Response response = respond(verdict);
    const std::string resume = "the resume from step " + std::to_string(resume_.found.step);
    if (response.is_unrepeatable) {
        verdict = {.message = {resume + " could not be checked", "the program gives other results in each run"}};
    } else if (response.reaction == Reaction::kStop && !verdict.facts.do_steps_differ) {
        verdict = {wire::ResumeCheck::kDiffered, {resume + " has lost state", verdict.loss}, LogLevel::kWarning};
    }
    verdict.message.outcome = response.outcome;
    if (verdict.kind == wire::ResumeCheck::kDiffered) {
        verdict.message.remedy = engine_.preserve_loaded();
    }
    engine_.protect_loaded(false);
    report(verdict);
    if (engine_.session().world.rank == 0 && verdict.facts.change != SetupPart::kGrownData &&
        has_changed(SetupPart::kGrownData, check_.notes().found_setup(), check_.notes().setup())) {
        tell_of_snapshots(LogLevel::kWarning, {.what = "the data has grown since the snapshot",
                                               .outcome = "later results may differ from those of an unbroken run"});
    }
    if (response.reaction == Reaction::kStop) {
        ddlaunch::barrier();  // no rank may end the job before rank 0 has reported
        refuse_as_inexact(verdict.message);
    }
    if (may_count_from_zero_) {
        engine_.make_due();  // on_loop_end() needs a later snapshot
    }
}

// Returns the response to the verdict. If that is a second resume, the call returns only if the job was not restarted.
Response ResumeGuard::respond(Verdict& verdict) {
    SnapshotNotes& notes = check_.notes();
    const std::array<int, 6> own{is_change_accepted_,
                                 is_change_accepted_ && resume_.names_step,
                                 is_inexact_allowed(),
                                 !is_step_unread_,
                                 !bodies_of_notes(kStopMagic, notes.found()).empty(),
                                 has_changed(SetupPart::kDataSample, notes.found_setup(), notes.setup())};
    const auto [is_accepted, is_step_named, is_allowed, is_step_read, was_stopped, has_other_data] =
        ddlaunch::all_reduce(own, ddlaunch::Reduction::kMax);
    may_count_from_zero_ = is_step_read == 0;
    is_inexact_allowed_ = is_allowed != 0;
    ResumeFacts& facts = verdict.facts;
    facts.is_change_accepted = is_accepted != 0;
    facts.is_step_named = is_step_named != 0;
    facts.was_stopped_as_planned = was_stopped != 0;
    facts.has_other_data = has_other_data != 0;
    facts.is_inexact_allowed = is_inexact_allowed_;
    facts.is_strict =
        facts.do_steps_differ && ddlaunch::all_reduce(int{resume_.is_strict}, ddlaunch::Reduction::kMax) != 0;
    facts.can_resume_again = newest_snapshot_ == 0;
    const Response response = respond_to_resume(facts);
    if (response.reaction == Reaction::kResumeAgain) {
        check_.note_for_second_resume();
        const bool has_survivors = engine_.session().world.state_source >= 0;
        const std::string step = std::to_string(resume_.found.step);
        restart_once(concat({name_for(has_survivors ? "new-processes" : "second-resume"),
                             std::to_string(resume_.found.run), "-", step}),
                     "the steps after the snapshot of step " + step +
                         " gave other results than before, so the job resumes once more to find out why",
                     RestartCallers::kAllRanks);
    }
    return response;
}

// A loop over epochs can be tested only from a snapshot of a later epoch. A snapshot each time that the steps have
// doubled ensures that the newest one lies in the second half of the run.
void ResumeGuard::on_step_done(std::uint64_t step) {
    if (may_count_from_zero_ && std::has_single_bit(step - resume_.found.step)) {
        engine_.make_due();
    }
}

void ResumeGuard::on_loop_end(std::uint64_t step, std::uint64_t steps_into_epoch, bool has_restarted_counter) {
    if (!may_count_from_zero_) {
        return;
    }
    const ddlaunch::World& world = engine_.session().world;
    const std::string key = name_for("loop-end");
    const LoopRun noted =
        wire::decode_fields<LoopRun>(world.rank == 0 ? worker::note_text(key) : "").value_or(LoopRun());
    const std::array<std::uint64_t, 6> own{!is_step_unread_,
                                           has_restarted_counter,
                                           step,
                                           steps_into_epoch,
                                           check_.notes().found_steps().steps_made,
                                           engine_.wait() ? newest_snapshot_ : 0};
    const auto [is_step_read, has_counter, end, into_epoch, steps_before, newest] =
        ddlaunch::all_reduce(own, ddlaunch::Reduction::kMax);
    const auto [earlier_first, earlier_steps, earlier_into_epoch] = ddlaunch::all_reduce(
        std::array{noted.first_step, noted.steps, noted.steps_into_epoch}, ddlaunch::Reduction::kMax);
    const LoopRun earlier{earlier_first, earlier_steps, earlier_into_epoch};
    const LoopFacts facts{.run = {resume_.found.step, end - resume_.found.step, into_epoch},
                          .steps_before = steps_before,
                          .newest_snapshot = newest,
                          .earlier_run = earlier.steps > 0 ? std::optional(earlier) : std::nullopt,
                          .has_restarted_counter = has_counter != 0};
    const Reaction reaction = is_step_read != 0 ? Reaction::kGoOn : respond_to_loop_end(facts);
    if (reaction == Reaction::kStop) {
        refuse_as_inexact(
            {.what = "the loop counts from 0 again after a resume",
             .why = concat({"it has made ", std::to_string(earlier_steps), " steps from step ",
                            std::to_string(earlier_first), ", and ", std::to_string(facts.run.steps), " from step ",
                            std::to_string(facts.run.first_step)}),
             .remedy = "let the loop begin at the training's step or epoch, and start anew with --resume=never"});
    }
    if (reaction == Reaction::kResumeAgain && is_inexact_allowed_) {
        on_wrong_position({.what = "the resumed loop may not have begun at the training's step",
                           .outcome = "if it counts from 0, it has made extra steps"});
    } else if (reaction == Reaction::kResumeAgain) {
        if (world.rank == 0) {
            worker::put_note(world.generation, key, wire::encode_fields(facts.run));
        }
        restart_once(
            key,
            "the resumed loop may not have begun at the training's step, so its last steps are repeated to see "
            "that it does not count from 0",
            RestartCallers::kAllRanks);
    }
}

// Only rank 0 decides, since only it is sure to know the program's files. The other ranks are ended with the job.
void ResumeGuard::on_step_after_finish() {
    if (engine_.session().world.rank != 0) {
        return;
    }
    const UserMessage message{.what = "the training had finished before this resume, but its loop makes further steps",
                              .remedy = "skip a loop that ends by `break` if `training.finished` is true"};
    SnapshotNotes& notes = check_.notes();
    // An edit or more data may have given the training more steps.
    const SetupPart change = changed_part(notes.found_setup(), notes.setup());
    if (is_change_accepted_ || change >= SetupPart::kProgram || change == SetupPart::kUnknown) {
        tell_of_snapshots(LogLevel::kWarning, message);
    } else {
        on_wrong_position(message);
    }
}

void ResumeGuard::on_wrong_position(const UserMessage& message) const {
    if (resume_.found && !is_inexact_allowed_ && !is_inexact_allowed()) {
        refuse_as_inexact(message);
    }
    if (engine_.session().world.rank == 0) {
        tell_of_snapshots(LogLevel::kWarning, message);
    }
}

// Returns a key for a job note on this training. The final slash keeps it from being a prefix of another training's.
std::string ResumeGuard::name_for(const char* purpose) const {
    return concat({purpose, "/", std::to_string(resume_.series), "/"});
}

}  // namespace ddl::state
