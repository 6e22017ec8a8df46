#include "state/check/response.hpp"

namespace ddl::state {
namespace {

constexpr std::string_view kMayBeWrong = "later results may be wrong";

std::string_view excuse_for(SetupPart change) {
    switch (change) {
        case SetupPart::kProgram:
            return "the job goes on, since the program's files or arguments have changed";
        case SetupPart::kLibraries:
            return "the job goes on, since its libraries have changed";
        case SetupPart::kGpu:
            return "the job goes on, since its GPU model has changed";
        case SetupPart::kGrownData:
            return "the job goes on, since its data has grown";
        default:
            return kMayBeWrong;
    }
}

Response respond_to_difference(const ResumeFacts& facts) {
    if (facts.is_difference_harmless) {
        return {.outcome = "the job goes on, since the weights agree"};
    }
    if (facts.change != SetupPart::kNone) {
        return {.outcome = excuse_for(facts.change)};
    }
    if (facts.is_change_accepted && facts.has_other_data) {
        return {.outcome = "the job goes on, since its data has changed"};
    }
    // An earlier resume is noted only if it had no accepted change. If this one agrees with it, it has none either.
    if (facts.earlier_resume == EarlierResume::kAgrees && !facts.is_step_named) {
        return {Reaction::kStop, "a second resume gave the same results as the first, so state was lost"};
    }
    if (facts.is_step_named || (facts.is_change_accepted && facts.was_stopped_as_planned)) {
        return {.outcome = "the job goes on, as --resume asks"};
    }
    if (facts.earlier_resume == EarlierResume::kDisagrees) {
        return {.outcome = "the job goes on", .is_unrepeatable = true};
    }
    return {facts.can_resume_again ? Reaction::kResumeAgain : Reaction::kGoOn, kMayBeWrong};
}

}  // namespace

Response respond_to_resume(const ResumeFacts& facts) {
    if (facts.is_inexact_allowed) {
        return {.outcome = facts.do_steps_differ ? kMayBeWrong : ""};
    }
    if (facts.is_state_lost && !facts.is_step_named) {
        return {Reaction::kStop, "the results would be wrong"};
    }
    if (facts.do_steps_differ && facts.is_strict) {
        return {Reaction::kStop, "--strict allows no difference"};
    }
    return facts.do_steps_differ ? respond_to_difference(facts) : Response();
}

Reaction respond_to_loop_end(const LoopFacts& facts) {
    const auto& [first_step, steps, steps_into_epoch] = facts.run;
    const std::uint64_t end = first_step + steps;
    if (const std::optional<LoopRun>& earlier = facts.earlier_run) {
        const std::uint64_t earlier_end = earlier->first_step + earlier->steps;
        const bool is_as_long =
            earlier->steps == steps || earlier->steps + earlier->steps_into_epoch == steps + steps_into_epoch;
        return end > earlier_end && (is_as_long || first_step == earlier_end) ? Reaction::kStop : Reaction::kGoOn;
    }
    // A loop that ends by `break` would make a further step if it resumed from a snapshot of its last step. So only a
    // loop with a restarted counter is tested from there.
    const bool can_test_from_end = facts.has_restarted_counter && facts.newest_snapshot == end;
    const bool has_later_snapshot =
        first_step < facts.newest_snapshot && (facts.newest_snapshot < end || can_test_from_end);
    const bool is_long_enough = steps + steps_into_epoch >= facts.steps_before;
    return is_long_enough && has_later_snapshot ? Reaction::kResumeAgain : Reaction::kGoOn;
}

}  // namespace ddl::state
