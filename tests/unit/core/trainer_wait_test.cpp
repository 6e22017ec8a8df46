// When --snapshots says that no trainer has turned up.
#include "core/snapshots/trainer_wait.hpp"

#include <gmock/gmock.h>

namespace ddl::core {
namespace {

TrainerWait begun_wait(bool has_flag = true, bool has_rank_0 = true) {
    TrainerWait wait(has_flag);
    wait.begin_round(has_rank_0, Instant());
    return wait;
}

TEST(TrainerWait, WarnsOnceAfterTenMinutesInSpiteOfRestarts) {
    TrainerWait wait = begun_wait();
    wait.begin_round(true, Instant() + std::chrono::minutes(9));
    EXPECT_TRUE(wait.next_deadline() == Instant() + std::chrono::minutes(10));
    EXPECT_THAT(wait.on_deadline(false), ::testing::HasSubstr("no effect yet"));
    wait.begin_round(true, Instant() + std::chrono::minutes(11));
    EXPECT_FALSE(wait.next_deadline());
    EXPECT_EQ(wait.on_job_end(false, false), "");
}

TEST(TrainerWait, LateSnapshotsTakeTheWarningBack) {
    TrainerWait wait = begun_wait();
    EXPECT_NE(wait.on_deadline(false), "");
    EXPECT_THAT(wait.on_snapshots_used(), ::testing::HasSubstr("has begun"));
    EXPECT_EQ(wait.on_snapshots_used(), "");
}

TEST(TrainerWait, AShortJobIsToldAtItsEndUnlessItHasFailed) {
    EXPECT_NE(begun_wait().on_job_end(false, false), "");
    EXPECT_EQ(begun_wait().on_job_end(false, true), "");
    EXPECT_EQ(TrainerWait(true).on_job_end(false, false), "") << "no worker has run";
}

TEST(TrainerWait, ATrainerOrTheProgramsOwnSnapshotsEndTheWait) {
    EXPECT_EQ(begun_wait().on_deadline(true), "");
    EXPECT_EQ(begun_wait().on_job_end(true, false), "");
    TrainerWait wait = begun_wait();
    EXPECT_EQ(wait.on_snapshots_used(), "");
    EXPECT_FALSE(wait.next_deadline());
}

TEST(TrainerWait, OnlyTheNodeOfRank0SpeaksAndOnlyWithTheFlag) {
    EXPECT_EQ(begun_wait(true, false).on_deadline(false), "");
    EXPECT_EQ(begun_wait(false).on_job_end(false, false), "");
}

}  // namespace
}  // namespace ddl::core
