// When a flag that needs the program's help says that it has had no effect.
#include "core/agent/flag_wait.hpp"

#include <gmock/gmock.h>

namespace ddl::core {
namespace {

plan::LaunchPlan plan_with_snapshots() {
    plan::LaunchPlan launch;
    launch.job.snapshots = true;
    return launch;
}

FlagWait begun_wait(const plan::LaunchPlan& launch = plan_with_snapshots(), bool has_rank_0 = true) {
    FlagWait wait(launch);
    wait.begin_round(has_rank_0, Instant());
    return wait;
}

std::string line_at_minute(FlagWait& wait, int minute, const ProgramSigns& signs = {}) {
    const std::vector<Say> lines = wait.on_deadline(signs, Instant() + std::chrono::minutes(minute));
    return lines.empty() ? "" : lines.front().message.line();
}

TEST(FlagWait, WarnsOnceAfterTenMinutesInSpiteOfRestarts) {
    FlagWait wait = begun_wait();
    EXPECT_EQ(line_at_minute(wait, 9), "");
    wait.begin_round(true, Instant() + std::chrono::minutes(9));
    EXPECT_TRUE(wait.next_deadline() == Instant() + std::chrono::minutes(10));
    EXPECT_THAT(line_at_minute(wait, 10), ::testing::HasSubstr("no effect yet"));
    EXPECT_EQ(line_at_minute(wait, 11), "");
    EXPECT_TRUE(wait.on_job_end({}).empty());
    EXPECT_EQ(wait.refusal(), "");
}

TEST(FlagWait, AStepThatNothingHasUsedFailsTheJobUnlessThatIsAllowed) {
    plan::LaunchPlan launch;
    launch.chooses_snapshot = true;
    launch.given_flags.push_back({"--resume", "200", ""});
    const auto refusal_after = [&launch](const ProgramSigns& signs) {
        FlagWait wait = begun_wait(launch);
        static_cast<void>(wait.on_job_end(signs));
        return wait.refusal();
    };
    EXPECT_THAT(refusal_after({}), ::testing::HasSubstr("--allow-inexact"));
    EXPECT_EQ(refusal_after({.uses_snapshots = true}), "");
    launch.given_flags.push_back({"--allow-inexact", "on", ""});
    EXPECT_EQ(refusal_after({}), "");
}

TEST(FlagWait, ALateResumeTakesTheWarningBack) {
    plan::LaunchPlan launch;
    launch.chooses_snapshot = true;
    launch.given_flags.push_back({"--resume", "200", ""});
    FlagWait wait = begun_wait(launch);
    EXPECT_THAT(line_at_minute(wait, 10), ::testing::StartsWith("--resume=200"));
    EXPECT_THAT(line_at_minute(wait, 11, {.uses_snapshots = true}), ::testing::HasSubstr("has begun"));
    EXPECT_FALSE(wait.next_deadline());
}

TEST(FlagWait, AShortJobIsToldAtItsEnd) {
    EXPECT_EQ(begun_wait().on_job_end({}).size(), 1U);
    EXPECT_TRUE(begun_wait().on_job_end({.has_trainer = true}).empty());
    EXPECT_TRUE(FlagWait(plan_with_snapshots()).on_job_end({}).empty()) << "no worker has run";
}

TEST(FlagWait, OnlyTheNodeOfRank0Speaks) {
    EXPECT_TRUE(begun_wait(plan_with_snapshots(), false).on_job_end({}).empty());
}

TEST(FlagWait, TheAutomaticHangLimitNeedsNoHelp) {
    plan::LaunchPlan launch;
    launch.job.auto_hang_timeout = true;
    EXPECT_TRUE(begun_wait(launch).on_job_end({}).empty());
}

TEST(FlagWait, ADefaultIsNotWaitedFor) {
    plan::LaunchPlan launch;
    launch.supervision.ends_at = std::chrono::hours(1);
    launch.supervision.end_notice = std::chrono::minutes(2);
    EXPECT_FALSE(begun_wait(launch).next_deadline());
    launch.given_flags.push_back({"--end-notice", "2m", ""});
    EXPECT_TRUE(begun_wait(launch).next_deadline());
    EXPECT_TRUE(begun_wait(launch).on_job_end({}, true).empty()) << "it was stopped";
}

}  // namespace
}  // namespace ddl::core
