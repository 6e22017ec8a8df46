// Two nodes and their spares, by seed: the job survives any one loss, and spares that go away cost it nothing.

#include <algorithm>
#include <cstdint>
#include <functional>
#include <vector>

#include <gtest/gtest.h>

#include "sim/network_world.hpp"
#include "sim/seeds.hpp"

namespace ddl::sim {
namespace {

using std::chrono::seconds;

constexpr int kHosts = 4;

// Hosts 0 and 1 run a round, and host 2 has come later.
void with_a_spare(WorldSettings settings, const std::function<void(World&)>& history) {
    settings.slots = kHosts;
    settings.max_nodes = 2;
    const auto [first, count] = chosen_seeds();
    for (std::uint64_t seed = first; seed <= first + count / 20 && !testing::Test::HasFailure(); ++seed) {
        SCOPED_TRACE(testing::Message() << "replay: DDLAUNCH_SIM_SEED=" << seed);
        settings.interruption = seconds(seed % 2 == 0 ? 0 : 10);
        World world(settings, seed);
        for (const int slot : {0, 1, 2}) {
            world.start(slot);
            world.run(seconds(2));
        }
        history(world);
        EXPECT_EQ(world.violation(), "") << testing::PrintToString(world.log());
    }
}

void lose(World& world, int slot) {
    switch (world.below(4)) {
        case 0:
            return world.kill(slot);
        case 1:
            return world.terminate(slot);
        case 2:
            return world.pause(slot);
        default:
            for (int other = 0; other < kHosts; ++other) {
                world.block(slot, other);
                world.block(other, slot);
            }
    }
}

TEST(Spares, AnyOneOfThreeIsLostAndReturnsAgainAndAgain) {
    with_a_spare({}, [](World& world) {
        for (int loss = 0; loss < 3; ++loss) {
            const int slot = world.below(3);
            lose(world, slot);
            world.run(seconds(30));
            ASSERT_EQ(world.running_nodes({(slot + 1) % 3, (slot + 2) % 3}), 2) << "loss " << loss;
            world.heal_all();
            world.resume(slot);
            world.start(slot);
            world.run(seconds(15));
        }
    });
}

// Failures on one host make the spare take its place. If that host coordinates, it goes on doing so without workers.
TEST(Spares, APlannedStopKeepsTheLastStepWhicheverNodesHaveWorkers) {
    int idle_coordinators = 0;
    with_a_spare({.saves = true, .node_failure_limit = 2}, [&idle_coordinators](World& world) {
        for (int failure = 0, slot = world.below(2), failures = world.below(4); failure < failures; ++failure) {
            world.end_worker(slot, 1);
            world.run(seconds(10));
        }
        ASSERT_EQ(world.running_nodes(), 2);
        idle_coordinators += world.works(world.coordinator().value_or(0)) ? 0 : 1;
        const int unsaved = world.workers_stopped_unsaved();
        std::vector<int> slots{0, 1, 2};
        std::ranges::shuffle(slots, world.random());
        slots.resize(world.below(2) == 0 ? 1 : slots.size());  // a drain, or a stop of all
        for (const int slot : slots) {
            world.terminate(slot);
            world.run(std::chrono::milliseconds(world.below(2) * world.below(100)));
        }
        world.run(seconds(4));
        EXPECT_EQ(world.workers_stopped_unsaved(), unsaved) << testing::PrintToString(world.log());
        for (const int slot : slots) {
            EXPECT_FALSE(world.alive(slot)) << "it does not wait for its timeout";
        }
    });
    EXPECT_TRUE(idle_coordinators > 0 || chosen_seeds().count < 200) << "The histories must include that case.";
}

TEST(Spares, TheVotePassesToTheNextSpareWhileTheWorkersRun) {
    with_a_spare({}, [](World& world) {
        world.start(3);
        lose(world, 2);
        world.run(seconds(8));
        EXPECT_EQ(world.workers_stopped(), 0);
        world.kill(0);
        world.run(seconds(10));
        EXPECT_EQ(world.running_nodes({1, 3}), 2);
    });
}

TEST(Spares, TheCoordinatorOutlivesTheOtherTwoInEitherOrder) {
    with_a_spare({.min_nodes = 1}, [](World& world) {
        const int first = 1 + world.below(2);
        for (const int slot : {first, 3 - first}) {
            lose(world, slot);
            world.run(seconds(20));
        }
        EXPECT_TRUE(world.works(0) && !world.has_paused_workers(0));
    });
}

TEST(Spares, TheSpareDiesBeforeItHasReplacedANode) {
    with_a_spare({.min_nodes = 1}, [](World& world) {
        world.ignore_term(0, true);
        for (const int slot : {1, 2}) {
            world.kill(slot);
            world.run(seconds(1));
        }
        world.run(seconds(10));
        EXPECT_TRUE(world.works(0));
    });
}

TEST(Spares, ANodeThatDiedWithTheSpareReturnsWithoutIt) {
    with_a_spare({}, [](World& world) {
        world.kill(1);
        world.kill(2);
        world.run(seconds(10));
        world.start(1);
        world.run(seconds(10));
        EXPECT_EQ(world.running_nodes(), 2);
    });
}

}  // namespace
}  // namespace ddl::sim
