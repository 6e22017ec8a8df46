// Random histories of whole nodes on a faulty network, by seed. After every event the world's invariants hold
// (network_world.hpp); after each history, once faults are mended, one round with every node that fits forms; when some
// are lost again and MIN nodes with a quorum are left, these go on; and when the workers finish, every process exits
// with 0.

#include <cstdint>
#include <string>

#include <gtest/gtest.h>

#include "base/text.hpp"
#include "sim/network_world.hpp"
#include "sim/seeds.hpp"

namespace ddl::sim {
namespace {

using std::chrono::milliseconds;
using std::chrono::seconds;

constexpr int kFaults = 25;

class History {
public:
    explicit History(std::uint64_t seed) : world_(choose(seed), seed) {
    }

    std::string run() {
        for (int slot = 0; slot < settings_.slots; ++slot) {
            world_.start(slot);
        }
        for (int fault = 0; fault < kFaults && world_.violation().empty(); ++fault) {
            world_.run(pause());
            do_harm();
        }
        if (world_.violation().empty()) {
            mend();
        }
        return world_.violation().empty() ? "" : world_.violation() + story();
    }

private:
    WorldSettings choose(std::uint64_t seed) {
        std::mt19937_64 random(seed * 7919 + 1);
        const auto below = [&random](int limit) {
            return static_cast<int>(random() % static_cast<std::uint64_t>(limit));
        };
        settings_.max_nodes = 2 + below(4);
        settings_.min_nodes = 1 + below(settings_.max_nodes);
        settings_.slots = settings_.max_nodes + below(2);
        settings_.endpoints = below(3) == 0 ? std::min(3, settings_.slots) : 1;
        settings_.lease = seconds(1 + below(5));
        settings_.takeover = below(8) != 0;
        settings_.stays = below(3) == 0;
        settings_.interruption = below(2) == 0 ? Duration::zero() : Duration(seconds(1 + below(10)));
        settings_.slots += settings_.max_nodes == 2 ? below(2) : 0;  // the third vote can pass to another spare
        if (below(2) == 0) {                                         // nodes that leave then stay to serve their parts
            settings_.resumes_after = milliseconds(below(3000));
        }
        return settings_;
    }

    Duration pause() {
        const int kind = world_.below(4);
        return kind == 0   ? Duration(milliseconds(world_.below(20)))
               : kind == 1 ? Duration(milliseconds(world_.below(1000)))
                           : Duration(milliseconds(world_.below(12000)));
    }

    void do_harm() {
        const int slot = world_.below(settings_.slots);
        const int other = world_.below(settings_.slots);
        switch (world_.below(15)) {
            case 0:
            case 1:
                return world_.kill(slot);
            case 2:
                return world_.pause(slot);
            case 3:
                return world_.resume(slot);
            case 4:
                return partition();
            case 5:
                return world_.block(slot, other);
            case 6:
            case 7:
                return world_.heal_all();
            case 8:
                return world_.below(3) == 0 ? world_.interrupt_sessions(slot, other)
                                            : world_.reset_connections(slot, other);
            case 9:
                return world_.end_worker(slot, 1);
            case 10:
                return world_.ignore_term(slot, world_.below(2) == 0);
            case 11:
                return world_.below(3) == 0 ? world_.terminate(slot) : world_.start(slot);
            case 12:
                return world_.restart(world_.coordinator().value_or(slot));
            default:
                return world_.start(slot);
        }
    }

    void partition() {
        const auto sides = static_cast<unsigned>(world_.below(1 << settings_.slots));
        for (int a = 0; a < settings_.slots; ++a) {
            for (int b = 0; b < settings_.slots; ++b) {
                if (((sides >> a) & 1U) != ((sides >> b) & 1U)) {
                    world_.block(a, b);
                }
            }
        }
    }

    // Everything is repaired, then everybody who left comes back; some are lost again; in the end all finish.
    void mend() {
        if (!all_run() || (world_.below(2) == 0 && !(some_are_lost() && all_run()))) {
            return;
        }
        world_.finish_workers();
        world_.run(seconds(60));
        for (int slot = 0; slot < settings_.slots && world_.violation().empty(); ++slot) {
            // Who was on its way when the job ended comes too late to hear of it.
            const bool late = world_.alive(slot) && !world_.took_part(slot);
            if (!late && (world_.alive(slot) || world_.exit_code(slot) != 0)) {
                unfit_ = "h" + std::to_string(slot) + (world_.alive(slot) ? " has not ended" : " has not ended with 0");
            }
        }
    }

    bool all_run() {
        const int expected = std::min(settings_.slots, settings_.max_nodes);
        world_.heal_all();
        for (int slot = 0; slot < settings_.slots; ++slot) {
            world_.resume(slot);
            world_.ignore_term(slot, false);
        }
        int calm = 0;  // in a row
        for (int tries = 0; tries < 12 && calm < 2 && world_.violation().empty(); ++tries) {
            for (int slot = 0; slot < settings_.slots; ++slot) {
                world_.start(slot);
            }
            world_.run(seconds(10));
            calm = world_.running_nodes() == expected ? calm + 1 : 0;
        }
        return world_.violation().empty() && runs("everybody is back", expected, world_.running_nodes());
    }

    bool runs(const std::string& when, int expected, int running) {
        if (running != expected || !world_.every_rank_runs()) {
            unfit_ = when + ": no round with " + std::to_string(expected) + " nodes, but with " +
                     std::to_string(running) + "; coordinators: " + std::to_string(world_.coordinators());
        }
        return unfit_.empty();
    }

    // Any nodes at all are killed, frozen or cut off, one after the other while the rest is busy with the one before.
    // If MIN nodes are left that may go on without them, they do.
    bool some_are_lost() {
        std::vector<int> left;
        std::vector<int> lost;
        for (int slot = 0; slot < settings_.slots; ++slot) {
            (world_.below(3) == 0 ? lost : left).push_back(slot);
        }
        const bool enough = static_cast<int>(left.size()) >= settings_.min_nodes && world_.have_quorum(left);
        for (const int slot : lost) {
            lose(slot);
            world_.run(milliseconds(world_.below(2) == 0 ? world_.below(20) : world_.below(1500)));
        }
        world_.run(3 * settings_.lease + settings_.interruption + seconds(6));
        if (!enough || !world_.violation().empty()) {
            return world_.violation().empty();
        }
        const int expected = std::min(static_cast<int>(left.size()), settings_.max_nodes);
        return runs(std::to_string(lost.size()) + " are lost", expected, world_.running_nodes(left));
    }

    void lose(int slot) {
        const int kind = world_.below(3);
        if (kind == 0) {
            world_.kill(slot);
        } else if (kind == 1) {
            world_.pause(slot);
        } else {
            for (int other = 0; other < settings_.slots; ++other) {
                world_.block(slot, other);
                world_.block(other, slot);
            }
        }
    }

public:
    [[nodiscard]] std::string unfit() const {
        return unfit_.empty() ? "" : unfit_ + story();
    }

private:
    [[nodiscard]] std::string story() const {
        std::string text = "\n  nodes " + std::to_string(settings_.min_nodes) + ":" +
                           std::to_string(settings_.max_nodes) + " hosts " + std::to_string(settings_.slots) +
                           " endpoints " + std::to_string(settings_.endpoints) + " lease " +
                           decimal(ddl::seconds(settings_.lease)) + " interruption " +
                           decimal(ddl::seconds(settings_.interruption)) + (settings_.takeover ? "" : " takeover off");
        for (const std::string& line : world_.log()) {
            text += "\n  " + line;
        }
        return text;
    }

    WorldSettings settings_;
    World world_;
    std::string unfit_;
};

TEST(Takeover, TwoWorldsNeverAndOneWorldInTheEnd) {
    const auto [first, count] = chosen_seeds();
    int failures = 0;
    for (std::uint64_t seed = first; seed < first + count && failures < 5; ++seed) {
        History history(seed);
        const std::string wrong = history.run();
        const std::string what = wrong.empty() ? history.unfit() : wrong;
        if (!what.empty()) {
            ++failures;
            ADD_FAILURE() << "seed " << seed << " (replay: DDLAUNCH_SIM_SEED=" << seed << "): " << what;
        }
    }
}

}  // namespace
}  // namespace ddl::sim
