// Histories of stops and drains, by seed. Nodes that leave in order are there for the next resume, a stop reaches every
// node that returns, `stop` reports success only if the job ends, and all nodes give one verdict.

#include <algorithm>
#include <functional>
#include <iostream>
#include <map>

#include <gtest/gtest.h>

#include "base/text.hpp"
#include "sim/network_world.hpp"
#include "sim/seeds.hpp"

namespace ddl::sim {
namespace {

using std::chrono::milliseconds;
using std::chrono::seconds;

using StopCounts = std::map<std::string, int>;
// Plays a history on a running job, and returns what is wrong.
using StopHistory = std::function<std::string(World&, const WorldSettings&, StopCounts&)>;

WorldSettings job_to_stop(std::uint64_t seed, int fewest_nodes) {
    std::mt19937_64 random(seed * 15'485'863 + 5);
    const auto below = [&random](int limit) {
        return static_cast<int>(random() % static_cast<std::uint64_t>(limit));
    };
    WorldSettings settings;
    settings.max_nodes = below(10) == 0 ? 9 : fewest_nodes + below(3);  // nine have nodes that are no voters
    settings.min_nodes = 1 + below(fewest_nodes > 2 ? settings.max_nodes - 2 : settings.max_nodes);
    settings.slots = settings.max_nodes + below(2);
    settings.max_restarts = 3 * below(2);
    settings.interruption = seconds(30);
    settings.stays = below(3) == 0;
    settings.saves = below(4) != 0;
    settings.resumes_after = milliseconds(below(2) == 0 ? 200 + below(800) : below(20'000) + 200);
    return settings;
}

StopCounts play_stops(int fewest_nodes, const StopHistory& history) {
    const auto [first, count] = chosen_seeds();
    StopCounts counts;
    int failures = 0;
    for (std::uint64_t seed = first; seed < first + (count + 4) / 5 && failures < 3; ++seed) {
        const WorldSettings settings = job_to_stop(seed, fewest_nodes);
        World world(settings, seed);
        for (int slot = 0; slot < settings.slots; ++slot) {
            world.start(slot);
        }
        world.run(seconds(1) + *settings.resumes_after);
        const std::string wrong = history(world, settings, counts);
        ++counts["histories"];
        if (!wrong.empty() || !world.violation().empty()) {
            ++failures;
            ADD_FAILURE() << "DDLAUNCH_SIM_SEED=" << seed << ": " << world.violation() << " " << wrong << "\n"
                          << join({world.log().begin(), world.log().end()}, "\n");
        }
    }
    for (const auto& [what, number] : counts) {
        std::cout << what << ": " << number << '\n';
    }
    return counts;
}

std::string name_a_living_node(const World& world, const WorldSettings& settings) {
    for (int slot = 0; slot < settings.slots; ++slot) {
        if (world.alive(slot)) {
            return "h" + std::to_string(slot) + " has not ended";
        }
    }
    return "";
}

// The second node leaves at any time from the first one's last snapshot until after the resume. A node that gets
// SIGTERM has under five seconds, so that signal is sent only if the program starts quickly.
std::string leave_in_a_row(World& world, const WorldSettings& settings, StopCounts& counts) {
    const int first = world.below(settings.slots);
    const int second = (first + 1 + world.below(settings.slots - 1)) % settings.slots;
    const bool is_quick = settings.resumes_after < seconds(1) && !settings.stays;
    for (const int slot : {first, second}) {
        is_quick&& world.below(2) == 0 ? world.terminate(slot) : world.drain(slot);
        world.run((milliseconds(1200) + *settings.resumes_after) * world.below(100) / 80);
    }
    world.run(seconds(15) + *settings.resumes_after);
    counts["nodes that served a resume after they had left"] += world.holders_that_served();
    if (!world.missed_holders().empty()) {
        return "the job has resumed without the parts of h" + std::to_string(*world.missed_holders().begin());
    }
    if (world.alive(first) || world.alive(second)) {
        return "a node has not left";
    }
    const bool goes_on = world.running_nodes() == std::min(settings.max_nodes, settings.slots - 2);
    return goes_on && world.restart_count() == 0 ? "" : "the others do not go on for free";
}

TEST(Stops, NodesThatLeaveInARowServeTheNextResume) {
    play_stops(3, leave_in_a_row);
}

// A worker may fail during the outage, which makes its node give up the coordinator and look for another.
std::string stop_during_outage(World& world, const WorldSettings& settings, StopCounts& counts) {
    const int cut_off = world.below(2) == 0 ? world.coordinator().value() : world.below(settings.slots);
    for (int other = 0; other < settings.slots; ++other) {
        world.block(cut_off, other);
        world.block(other, cut_off);
    }
    const bool is_long = world.below(4) == 0;
    world.run(milliseconds(world.below(is_long ? 50'000 : 10'000)));
    if (!world.coordinator()) {
        ++counts["jobs without a coordinator to ask"];
        return "";
    }
    world.stop();
    world.run(milliseconds(world.below(is_long ? 50'000 : 15'000)));
    if (world.below(3) == 0) {
        world.end_worker(world.below(settings.slots), 1);
        world.run(milliseconds(world.below(5000)));
    }
    world.heal_all();
    world.run(seconds(60));
    const bool is_confirmed = world.is_stop_confirmed().value();
    ++counts[is_confirmed ? "stops that reported success" : "stops that reported a doubt"];
    if (is_long) {
        ++counts["outages that may outlast the job's patience"];
        return is_confirmed && world.running_nodes() > 0 ? "the job trains on after a confirmed stop" : "";
    }
    return name_a_living_node(world, settings);
}

TEST(Stops, AStopReachesEveryNodeThatReturns) {
    play_stops(2, stop_during_outage);
}

// Some nodes have finished when all are told to stop, and the others finish a moment later or never.
std::string stop_at_the_end(World& world, const WorldSettings& settings, StopCounts& counts) {
    const int slowest = world.below(settings.slots);
    for (int slot = 0; slot < settings.slots; ++slot) {
        if (slot != slowest && world.below(4) != 0) {
            world.finish_workers_of(slot);
        }
    }
    world.run(milliseconds(400));
    if (world.running_nodes() == 0) {
        return "";
    }
    if (world.below(2) == 0) {
        world.finish_workers();
        world.run(milliseconds(world.below(100)));
    }
    if (world.below(2) == 0) {
        world.stop();
    } else {
        const int first = world.below(settings.slots);
        for (int i = 0; i < settings.slots; ++i) {
            world.terminate((first + i) % settings.slots);
            world.run(milliseconds(world.below(20)));
        }
    }
    world.run(seconds(20));
    ++counts[world.exit_code(0) == 0 ? "verdicts of success" : "verdicts of a stop"];
    for (int slot = 1; slot < settings.slots; ++slot) {
        if (world.exit_code(slot) != world.exit_code(0)) {
            return "h0 and h" + std::to_string(slot) + " exit with different codes";
        }
    }
    return name_a_living_node(world, settings);
}

TEST(Stops, AllNodesGiveOneVerdict) {
    play_stops(2, stop_at_the_end);
}

}  // namespace
}  // namespace ddl::sim
