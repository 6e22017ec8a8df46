// What follows from the check of a resume, and when a launch's first steps are over.
#include <gmock/gmock.h>

#include "state/check/response.hpp"
#include "state/engine/first_steps.hpp"

namespace resume_response_test {

using namespace ddl::state;
using enum Reaction;

Reaction reaction_to_difference(ResumeFacts facts) {
    facts.do_steps_differ = true;
    return respond_to_resume(facts).reaction;
}

TEST(ResumeResponse, StepsThatDifferAreRepeatedAndStopTheJobIfBothResumesAgree) {
    EXPECT_EQ(respond_to_resume({.is_strict = true}).reaction, kGoOn);
    EXPECT_EQ(reaction_to_difference({}), kResumeAgain);
    EXPECT_EQ(reaction_to_difference({.can_resume_again = false}), kGoOn);
    EXPECT_EQ(reaction_to_difference({.earlier_resume = EarlierResume::kAgrees}), kStop);
    const Response noisy = respond_to_resume({.do_steps_differ = true, .earlier_resume = EarlierResume::kDisagrees});
    EXPECT_TRUE(noisy.reaction == kGoOn && noisy.is_unrepeatable);
}

TEST(ResumeResponse, AChangeOrAHarmlessDifferenceStopsOnlyAStrictJob) {
    for (const bool is_strict : {false, true}) {
        const Reaction expected = is_strict ? kStop : kGoOn;
        for (const SetupPart part :
             {SetupPart::kUnknown, SetupPart::kGpu, SetupPart::kLibraries, SetupPart::kProgram}) {
            const ResumeFacts facts{.earlier_resume = EarlierResume::kAgrees, .change = part, .is_strict = is_strict};
            EXPECT_EQ(reaction_to_difference(facts), expected);
        }
        EXPECT_EQ(reaction_to_difference({.is_difference_harmless = true, .is_strict = is_strict}), expected);
        EXPECT_EQ(reaction_to_difference({.is_change_accepted = true, .is_strict = is_strict}), expected);
    }
}

TEST(ResumeResponse, OnlyANamedStepAcceptsALossThatTwoResumesHaveProved) {
    ResumeFacts facts{.earlier_resume = EarlierResume::kAgrees, .is_change_accepted = true};
    EXPECT_EQ(reaction_to_difference(facts), kStop);
    facts.is_step_named = true;
    EXPECT_EQ(reaction_to_difference(facts), kGoOn);
}

TEST(ResumeResponse, LostStateStopsTheJobUnlessTheUserAllowsIt) {
    EXPECT_EQ(respond_to_resume({.is_state_lost = true}).reaction, kStop);
    EXPECT_EQ(respond_to_resume({.is_state_lost = true, .is_change_accepted = true}).reaction, kGoOn);
    EXPECT_EQ(reaction_to_difference({.is_state_lost = true, .is_inexact_allowed = true, .is_strict = true}), kGoOn);
}

TEST(ResumeResponse, ALoopIsStoppedIfItMakesAsManyStepsFromTwoSnapshots) {
    EXPECT_EQ(respond_to_loop_end({{30, 80}, 30, 32}), kResumeAgain);
    EXPECT_EQ(respond_to_loop_end({{32, 80}, 2, 34, LoopRun{30, 80}}), kStop);
    EXPECT_EQ(respond_to_loop_end({{32, 78}, 2, 34, LoopRun{30, 80}}), kGoOn);
    EXPECT_EQ(respond_to_loop_end({{30, 80}, 30, 32, LoopRun{30, 80}}), kGoOn) << "the same snapshot shows nothing";
    EXPECT_EQ(respond_to_loop_end({{60, 20}, 60, 62}), kGoOn) << "from 0, it would have made 60 steps at least";
    EXPECT_EQ(respond_to_loop_end({{30, 80}, 30, 110}), kGoOn) << "the test would add a step";
}

TEST(RunSetup, HasChangedOnlyIfBothRunsHaveAnItemWithDifferentValues) {
    const SetupItem old_blas = setup_item(SetupPart::kLibraries, "blas", "1");
    const SetupItem new_blas = setup_item(SetupPart::kLibraries, "blas", "2");
    const SetupItem script = setup_item(SetupPart::kProgram, "train.py", "1");
    EXPECT_EQ(changed_part({}, {script}), SetupPart::kUnknown);
    EXPECT_EQ(changed_part({script, old_blas}, {script}), SetupPart::kNone);
    EXPECT_EQ(changed_part({old_blas}, {old_blas, new_blas}), SetupPart::kNone);
    EXPECT_EQ(changed_part({script, old_blas}, {script, new_blas}), SetupPart::kLibraries);
    EXPECT_EQ(changed_part(setup_of_process(), setup_of_process()), SetupPart::kNone);
}

int number_of_first_steps(std::chrono::minutes step_time) {
    FirstSteps first_steps;
    int steps = 0;
    while (!first_steps.are_over()) {
        first_steps.on_step(ddl::Instant() + ++steps * step_time);
    }
    return steps;
}

TEST(FirstSteps, AreTenOrFewerIfTheyAreSlow) {
    EXPECT_EQ(number_of_first_steps(std::chrono::minutes(0)), 10);
    EXPECT_EQ(number_of_first_steps(std::chrono::minutes(2)), 6);
    EXPECT_EQ(number_of_first_steps(std::chrono::minutes(60)), 3);
}

}  // namespace resume_response_test
