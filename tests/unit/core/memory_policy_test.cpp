// How much memory snapshots may take on a node with 1000 GB, and when they give it back.
#include "core/snapshots/memory_policy.hpp"

#include <gtest/gtest.h>

#include <array>

namespace ddl::core {
namespace {

using namespace std::chrono_literals;
using wire::MemoryPressure;

class SnapshotMemory : public ::testing::Test {
protected:
    static constexpr std::int64_t kGb = 1'000'000'000;

    wire::MemoryAdvice at(std::int64_t program, std::int64_t snapshots, Duration after = 50s) {
        now += after;
        limits.front().used = (program + snapshots + other_shared) * kGb;
        limits.front().shared = (snapshots + other_shared) * kGb;
        return policy.advise(limits, now, [snapshots] { return snapshots * kGb; });
    }

    std::array<MemoryLimit, 2> limits{{{"group", 1000 * kGb}, {"machine", 4000 * kGb}}};
    std::int64_t other_shared = 0;
    MemoryPolicy policy;
    Instant now;
};

TEST_F(SnapshotMemory, LeavesAQuarterOfTheRestAndAtLeastATenth) {
    EXPECT_EQ(at(200, 0).room, 600 * kGb);
    EXPECT_EQ(at(200, 500).room, 100 * kGb);
    EXPECT_EQ(at(800, 0).room, 100 * kGb);
    EXPECT_EQ(at(950, 0).room, 0U);
}

TEST_F(SnapshotMemory, PressureRisesAsTheProgramGrows) {
    EXPECT_EQ(at(220, 600).pressure, MemoryPressure::kNone);
    EXPECT_EQ(at(300, 600).pressure, MemoryPressure::kShort);
    EXPECT_EQ(at(390, 600).pressure, MemoryPressure::kCritical);
    EXPECT_EQ(at(390, 300).pressure, MemoryPressure::kNone);
}

TEST_F(SnapshotMemory, RemembersThePeak) {
    at(700, 0);
    EXPECT_EQ(at(100, 0).room, 200 * kGb);
    EXPECT_EQ(present_memory_room(limits), 800 * kGb);
    EXPECT_EQ(at(100, 400).pressure, MemoryPressure::kShort);
}

TEST_F(SnapshotMemory, RemembersAPeakOfPinnedMemory) {
    other_shared = 400;
    EXPECT_EQ(at(200, 100).room, 100 * kGb);
    other_shared = 0;
    EXPECT_EQ(at(200, 100).room, 100 * kGb);
}

TEST_F(SnapshotMemory, SeesNoPeakInTheBuffersOfADyingWorker) {
    at(200, 500);
    other_shared = 300;
    at(200, 100);
    other_shared = 0;
    EXPECT_EQ(at(200, 100).room, 500 * kGb);
}

TEST_F(SnapshotMemory, ForgetsASinglePeakButNotOneThatComesBack) {
    at(700, 0);
    EXPECT_EQ(at(200, 0, 3min).room, 600 * kGb);
    at(700, 0);
    EXPECT_EQ(at(200, 0, 19min).room, 200 * kGb);
}

TEST_F(SnapshotMemory, ActsEarlierOnFastGrowthButNotOnAReturnToThePeak) {
    at(100, 400);
    EXPECT_EQ(at(300, 400, 1s).pressure, MemoryPressure::kShort);
    at(100, 400);
    EXPECT_EQ(at(300, 400, 1s).pressure, MemoryPressure::kNone);
    EXPECT_EQ(at(500, 400, 100ms).pressure, MemoryPressure::kCritical);
}

TEST_F(SnapshotMemory, GivesNothingUpWhereThatPreventsNoKill) {
    EXPECT_EQ(at(990, 1).pressure, MemoryPressure::kShort);
    limits.front().kills = false;
    EXPECT_EQ(at(500, 499).pressure, MemoryPressure::kShort);
}

TEST_F(SnapshotMemory, GetsNoneAfterAKillInWhichItHadAShare) {
    at(200, 1);
    policy.on_out_of_memory();
    EXPECT_GT(at(200, 300).room, 0U);
    policy.on_out_of_memory();
    EXPECT_EQ(at(200, 100).room, 0U);
    EXPECT_EQ(at(200, 100).pressure, MemoryPressure::kShort);
}

TEST_F(SnapshotMemory, IsWatchedMoreOftenNearTheLimit) {
    EXPECT_EQ(at(200, 1).ask_again_in, 1s);
    EXPECT_EQ(at(997, 1).ask_again_in, 100ms);
}

}  // namespace
}  // namespace ddl::core
