// The budget of restarts counts for the job, whoever coordinates: each failure costs one, a growth none, and the first
// failure beyond it ends the job everywhere.

#include <algorithm>
#include <cstdint>
#include <string>

#include <gtest/gtest.h>

#include "sim/network_world.hpp"
#include "sim/seeds.hpp"

namespace ddl::sim {
namespace {

using std::chrono::seconds;

constexpr int kNodes = 4;
constexpr int kWorkersCode = 7;

WorldSettings settings(int budget) {
    WorldSettings settings;
    settings.slots = kNodes;
    settings.min_nodes = 2;
    settings.max_nodes = kNodes;
    settings.max_restarts = budget;
    settings.lease = seconds(1);
    return settings;
}

class Failing {
public:
    explicit Failing(std::uint64_t seed) : budget_(static_cast<int>(seed % 5)), world_(settings(budget_), seed) {
        for (int slot = 0; slot < kNodes; ++slot) {
            world_.start(slot);
        }
        let_pass();
    }

    // Empty when the budget was kept.
    std::string run() {
        for (int failures = 1; failures <= budget_; ++failures) {
            const std::string what = fail();
            if (world_.restart_count() != failures || world_.running_nodes() != kNodes) {
                return world_.violation() + what + " was failure " + std::to_string(failures) + ", but round " +
                       "is restart " + std::to_string(world_.restart_count()) + " with " +
                       std::to_string(world_.running_nodes()) + " nodes";
            }
        }
        world_.end_worker(world_.below(kNodes), kWorkersCode);
        let_pass();
        for (int slot = 0; slot < kNodes; ++slot) {
            if (world_.alive(slot) || world_.exit_code(slot) != kWorkersCode) {
                return world_.violation() + "h" + std::to_string(slot) + " goes on without a budget, or ended with " +
                       std::to_string(world_.exit_code(slot).value_or(-1));
            }
        }
        return world_.violation();
    }

    [[nodiscard]] std::string log() const {
        std::string text;
        for (const std::string& line : world_.log()) {
            text += "\n  " + line;
        }
        return text;
    }

private:
    // One failure; whoever was lost is back afterwards.
    std::string fail() {
        const int kind = world_.below(4);
        const int slot = kind == 0 ? world_.coordinator().value_or(0) : world_.below(kNodes);
        const std::string host = "h" + std::to_string(slot);
        if (kind == 1) {
            world_.end_worker(slot, kWorkersCode);
            let_pass();
            return "a worker's death on " + host;
        }
        if (kind == 2) {
            world_.pause(slot);
            let_pass();
            world_.resume(slot);
            let_pass();
            return "a pause of " + host;
        }
        world_.kill(slot);
        let_pass();
        world_.start(slot);
        let_pass();
        return "the loss of " + host;
    }

    void let_pass() {
        world_.run(seconds(8));
    }

    int budget_;
    World world_;
};

TEST(Budget, IsTheJobsWhoeverCoordinates) {
    const auto [first, count] = chosen_seeds();
    for (std::uint64_t seed = first; seed < first + count && !testing::Test::HasFailure(); ++seed) {
        Failing job(seed);
        EXPECT_EQ(job.run(), "") << "replay: DDLAUNCH_SIM_SEED=" << seed << job.log();
    }
}

}  // namespace
}  // namespace ddl::sim
