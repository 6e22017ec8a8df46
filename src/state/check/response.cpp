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
    // An earlier resume is noted only if it had no accepted change. If this one agrees with it, it has none either.
    if (facts.earlier_resume == EarlierResume::kAgrees && !facts.is_step_named) {
        return {Reaction::kStop, "a second resume gave the same results as the first, so state was lost"};
    }
    if (facts.is_change_accepted) {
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
    if (facts.is_state_lost && !facts.is_change_accepted) {
        return {Reaction::kStop, "the results would be wrong"};
    }
    if (facts.do_steps_differ && facts.is_strict) {
        return {Reaction::kStop, "--strict allows no difference"};
    }
    return facts.do_steps_differ ? respond_to_difference(facts) : Response();
}

Reaction respond_to_loop_end(const LoopFacts& facts) {
    const auto& [first_step, steps] = facts.run;
    if (const std::optional<LoopRun>& earlier = facts.earlier_run) {
        return earlier->steps == steps && earlier->first_step != first_step ? Reaction::kStop : Reaction::kGoOn;
    }
    // A loop that ends by `break` would make a further step if it resumed from a snapshot of its last step.
    const bool has_later_snapshot = first_step < facts.newest_snapshot && facts.newest_snapshot < first_step + steps;
    return steps >= facts.steps_before && has_later_snapshot ? Reaction::kResumeAgain : Reaction::kGoOn;
}

}  // namespace ddl::state
