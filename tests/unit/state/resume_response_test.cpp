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
        for (const SetupPart part : {SetupPart::kUnknown, SetupPart::kGpu, SetupPart::kLibraries, SetupPart::kProgram,
                                     SetupPart::kGrownData}) {
            const ResumeFacts facts{.earlier_resume = EarlierResume::kAgrees, .change = part, .is_strict = is_strict};
            EXPECT_EQ(reaction_to_difference(facts), expected);
        }
        EXPECT_EQ(reaction_to_difference({.is_difference_harmless = true, .is_strict = is_strict}), expected);
    }
}

TEST(ResumeResponse, ResumeLatestAcceptsADifferenceOnlyAfterAChangeOrAPlannedStop) {
    EXPECT_EQ(reaction_to_difference({.is_change_accepted = true}), kResumeAgain);
    EXPECT_EQ(reaction_to_difference({.is_change_accepted = true, .was_stopped_as_planned = true}), kGoOn);
    EXPECT_EQ(reaction_to_difference({.is_change_accepted = true, .has_other_data = true}), kGoOn);
    EXPECT_EQ(reaction_to_difference({.was_stopped_as_planned = true, .has_other_data = true}), kResumeAgain);
}

TEST(ResumeResponse, OnlyANamedStepAcceptsALossThatTwoResumesHaveProved) {
    ResumeFacts facts{
        .earlier_resume = EarlierResume::kAgrees, .is_change_accepted = true, .was_stopped_as_planned = true};
    EXPECT_EQ(reaction_to_difference(facts), kStop);
    facts.is_step_named = true;
    EXPECT_EQ(reaction_to_difference(facts), kGoOn);
}

TEST(ResumeResponse, LostStateStopsTheJobUnlessTheUserAllowsIt) {
    EXPECT_EQ(respond_to_resume({.is_state_lost = true}).reaction, kStop);
    EXPECT_EQ(respond_to_resume({.is_state_lost = true, .is_change_accepted = true}).reaction, kStop);
    EXPECT_EQ(respond_to_resume({.is_state_lost = true, .is_step_named = true}).reaction, kGoOn);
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

TEST(ResumeResponse, ALoopIsStoppedIfItMakesAsManyEpochsFromTwoSnapshots) {
    // The loop has four epochs of ten steps.
    EXPECT_EQ(respond_to_loop_end({{38, 32, 8}, 38, 54}), kResumeAgain);
    EXPECT_EQ(respond_to_loop_end({{54, 36, 4}, 16, 86, LoopRun{38, 32, 8}}), kStop);
    EXPECT_EQ(respond_to_loop_end({{36, 4, 6}, 4, 38, LoopRun{32, 8, 2}}), kGoOn) << "both runs end at step 40";
}

TEST(ResumeResponse, ALoopWithARestartedCounterIsTestedEvenFromItsLastStep) {
    EXPECT_EQ(respond_to_loop_end({{30, 80}, 30, 110, std::nullopt, true}), kResumeAgain);
    EXPECT_EQ(respond_to_loop_end({{110, 0}, 80, 0, LoopRun{30, 80}}), kGoOn);
    EXPECT_EQ(respond_to_loop_end({{110, 1}, 80, 0, LoopRun{30, 80}}), kStop);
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

TEST(RunSetup, DataCountsOnlyIfItHasGrown) {
    const RunSetup earlier{data_item("folder", 2, "a/b/"), setup_item(SetupPart::kDataSample, "data", "1")};
    EXPECT_EQ(changed_part(earlier, {data_item("folder", 3, "a/b/c/")}), SetupPart::kGrownData);
    EXPECT_EQ(changed_part(earlier, {data_item("folder", 2, "b/c/")}), SetupPart::kGrownData);
    EXPECT_EQ(changed_part(earlier, {data_item("folder", 1, "b/")}), SetupPart::kNone);
    EXPECT_EQ(changed_part(earlier, {setup_item(SetupPart::kDataSample, "data", "2")}), SetupPart::kNone);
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
