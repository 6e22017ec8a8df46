// Seeded histories of SnapshotWorld. seeds.hpp says how to replay one.
#include <gtest/gtest.h>

#include <array>
#include <iostream>

#include "sim/seeds.hpp"
#include "sim/snapshot_world.hpp"

namespace ddl::sim {
namespace {

constexpr std::uint64_t kOwn = wire::SnapshotId::kHasOwnParts;
constexpr std::uint64_t kReplicated = wire::SnapshotId::kHasReplicatedPart;
constexpr std::uint64_t kAnySize = wire::SnapshotId::kAnyWorldSize;
constexpr std::uint64_t kPieces = wire::SnapshotId::kHasPieces;

constexpr std::array kLayouts{
    kPieces | kOwn | kReplicated | kAnySize,  // Training
    kPieces | kOwn | kReplicated,             // Training with keep_world_size
    kOwn,                                     // this and the following come from Snapshots
    kReplicated,
    kOwn | kReplicated,
    kOwn | kAnySize,
};

std::uint64_t layout_of(std::uint64_t seed) {
    return kLayouts[seed % kLayouts.size()];
}

std::optional<Violation> violation_in_history(SnapshotWorld&& world, std::size_t kinds = kFaultsWithoutSpares) try {
    world.suffer_at_random(kinds);
    world.check_that_snapshots_go_on();
    return std::nullopt;
} catch (const Violation& violation) {
    return violation;
}

void expect_every_layout(SnapshotCounts counts) {
    for (const std::uint64_t layout : kLayouts) {
        const bool loads_at_any_size = (layout & kAnySize) != 0 || layout == kReplicated;
        EXPECT_GT(counts.resumes[layout], 0U) << "layout " << layout;
        EXPECT_EQ(counts.resumes_at_another_size[layout] > 0, loads_at_any_size) << "layout " << layout;
    }
    EXPECT_GT(counts.range_reads, 0U);
}

// The ceilings are about three times the highest shares in a hundred runs of 200 histories.
void expect_few_excuses(const SnapshotCounts& counts) {
    EXPECT_LT(counts.drops_excused_by_write, counts.drops / 300);
    EXPECT_LT(counts.drops_excused_by_copy, counts.drops / 3000);
    EXPECT_LT(counts.excused_removals, counts.removals / 50);
    EXPECT_LT(counts.rounds_excused_by_restart, counts.checked_rounds / 50);
}

SnapshotCounts play_histories(const Seeds& seeds, std::size_t kinds) {
    SnapshotCounts counts;
    for (std::uint64_t seed = seeds.first; seed < seeds.first + seeds.count; ++seed) {
        if (const auto violation =
                violation_in_history({seed, layout_of(seed), Without::kNothing, seeds.count == 1, counts}, kinds)) {
            ADD_FAILURE() << "DDLAUNCH_SIM_SEED=" << seed << ": " << violation->what();
        }
    }
    std::cout << counts.drops << " drops checked, " << counts.drops_excused_by_write << " excused by a failed write, "
              << counts.drops_excused_by_copy << " by a failed copy; " << counts.removals << " removals checked, "
              << counts.excused_removals << " excused; " << counts.checked_rounds << " rounds checked, "
              << counts.rounds_excused_by_restart << " excused as restarts that lacked nothing; " << counts.successes
              << " successes checked\n";
    if (seeds.count >= 200) {
        expect_every_layout(counts);
        expect_few_excuses(counts);
    }
    return counts;
}

TEST(SnapshotSimulation, RandomFaultsBreakNoInvariant) {
    play_histories(chosen_seeds(), kFaultsWithoutSpares);
}

TEST(SnapshotSimulation, SparesAndFurtherLaunchesBreakNoInvariant) {
    const Seeds seeds = chosen_seeds();
    const SnapshotCounts counts = play_histories(seeds, kAllSnapshotFaults);
    if (seeds.count >= 200) {
        EXPECT_GT(counts.reads_from_spares, 0U);
        EXPECT_GT(counts.successes, 0U);
    }
}

// A smaller round has left a whole snapshot of the same step as the one that two leavers still write.
TEST(SnapshotSimulation, AnotherRoundsSnapshotOfTheSameStepDoesNotEndTheWaitForLeavers) {
    SnapshotCounts counts;
    EXPECT_FALSE(violation_in_history({59494, kOwn, Without::kNothing, false, counts}));
}

// In each history a periodic write is retried while the ranks do not know the furthest complete snapshot on disk.
TEST(SnapshotSimulation, ARetryRemovesNoSnapshotThatTheJobNeeds) {
    SnapshotCounts counts;
    for (const std::uint64_t seed : {22U, 832U, 5044U, 11356U}) {
        EXPECT_FALSE(violation_in_history({seed, kOwn | kReplicated, Without::kNothing, false, counts})) << seed;
    }
}

TEST(SnapshotSimulation, KillsAndStopsAtEveryPointBreakNoInvariant) {
    using enum SnapshotFault;
    SnapshotCounts counts;
    for (std::uint64_t seed = 1; seed <= 4; ++seed) {
        for (const SnapshotFault fault : {kKillWorker, kLoseNode, kSmallerRound, kStop, kNeighboursLeave}) {
            for (int events = 0; events < 300; ++events) {
                SnapshotWorld world(seed, kLayouts.at(seed - 1), Without::kNothing, false, counts);
                world.run_events(events);
                ASSERT_NO_THROW(world.suffer(fault); world.check_that_snapshots_go_on())
                    << "seed " << seed << ", fault " << static_cast<int>(fault) << " after " << events << " events";
            }
        }
    }
}

struct Repair {
    const char* name;
    Without without;
    Invariant broken;
};

class WithoutRepair : public testing::TestWithParam<Repair> {};

TEST_P(WithoutRepair, AnInvariantBreaks) {
    SnapshotCounts counts;
    for (std::uint64_t seed = 1; seed <= 5000; ++seed) {
        const auto violation = violation_in_history({seed, layout_of(seed), GetParam().without, false, counts});
        if (violation && violation->invariant == GetParam().broken) {
            std::cout << "seed " << seed << ": " << violation->what() << '\n';
            EXPECT_FALSE(violation_in_history({seed, layout_of(seed), Without::kNothing, false, counts}));
            return;
        }
    }
    FAIL() << "no history needs this repair";
}

INSTANTIATE_TEST_SUITE_P(
    SnapshotSimulation, WithoutRepair,
    testing::Values(Repair{"WriteAtNotice", Without::kWriteAtNotice, Invariant::kStopKeepsSnapshot},
                    Repair{"OwnPartsFirst", Without::kOwnPartsFirst, Invariant::kStopKeepsSnapshot},
                    Repair{"DividedReplicatedPart", Without::kDividedReplicatedPart, Invariant::kStopKeepsSnapshot},
                    Repair{"CautiousLine", Without::kCautiousLine, Invariant::kLinesAreTrue},
                    Repair{"HandOver", Without::kHandOver, Invariant::kLeaversKeepSnapshot},
                    Repair{"WaitForLeavers", Without::kWaitForLeavers, Invariant::kLeaversKeepSnapshot},
                    Repair{"WriteBeforeDrop", Without::kWriteBeforeDrop, Invariant::kNothingGivenUp},
                    Repair{"PauseDuringWrite", Without::kPauseDuringWrite, Invariant::kMemoryIsBounded},
                    Repair{"CancelOnDrop", Without::kCancelOnDrop, Invariant::kNoMixedState}),
    [](const auto& test) { return test.param.name; });

}  // namespace
}  // namespace ddl::sim
