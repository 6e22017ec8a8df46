// Elections under faults by seed: lost calls and replies, delays, pauses, cuts, watches that end, leases that are
// ended.
#include <gtest/gtest.h>

#include <set>

#include "unit/core/election_world.hpp"

namespace ddl::core {
namespace {

using testing_support::settings_of;
using testing_support::World;
using namespace std::chrono_literals;

constexpr int kCandidates = 4;

class Trial {
public:
    explicit Trial(unsigned seed) : world_(seed) {
        world_.longest_delay = 40ms;
        world_.lost_per_mille = 60;
        world_.on_effect = [this](const World::Candidate& who, const EtcdEffect& effect) {
            check(who, effect);
        };
        for (int i = 0; i < kCandidates; ++i) {
            world_.add(settings_of("n" + std::to_string(i)));
        }
    }

    void run() {
        for (int i = 0; i < 60; ++i) {
            world_.advance(milliseconds(draw(1500)));
            fault(*world_.candidates[draw(kCandidates)]);
        }
        heal();
        world_.advance(30s);
        int leaders = 0;
        for (const auto& candidate : world_.candidates) {
            leaders += candidate->election.lead_until().has_value() ? 1 : 0;
        }
        EXPECT_EQ(leaders, 1) << "when all is well, there is one leader";
        EXPECT_GT(written_.counter, 0U) << "rounds were written";
    }

private:
    using milliseconds = std::chrono::milliseconds;

    unsigned draw(unsigned limit) {
        return static_cast<unsigned>(world_.random()) % limit;
    }

    void fault(World::Candidate& who) {
        switch (draw(8)) {
            case 0:
                who.paused = true;
                break;
            case 1:
            case 2:
                world_.resume(who);
                break;
            case 3:
                who.cut = !who.cut;
                break;
            case 4:
                world_.end_watches(who);
                break;
            case 5:
                world_.step(who, LeaderGone{kCandidates});
                break;
            case 6:
                world_.step(who, draw(2) == 0 ? EtcdEvent(StandDown{}) : EtcdEvent(LeaderReached{}));
                break;
            default:
                commit(who);
        }
    }

    // As a coordinator does it: with the term that it was elected for, and the next number.
    void commit(World::Candidate& who) {
        const auto won = World::all<WonElection>(who);
        if (!won.empty()) {
            const std::uint32_t before = won.back().last ? won.back().last->generation.counter : 0;
            std::uint32_t& counter = counters_[won.back().term];
            counter = std::max(before, counter) + 1;
            world_.step(who, CommitRound{{{won.back().term, counter}, 0, {}}});
        }
    }

    void heal() {
        world_.lost_per_mille = 0;
        for (const auto& candidate : world_.candidates) {
            candidate->cut = false;
            world_.resume(*candidate);
        }
        world_.advance(20s);
        for (const auto& candidate : world_.candidates) {
            if (candidate->election.lead_until()) {
                commit(*candidate);
            }
        }
    }

    void check(const World::Candidate& who, const EtcdEffect& effect) {
        if (const auto* won = std::get_if<WonElection>(&effect)) {
            EXPECT_TRUE(terms_.insert(won->term).second) << "a term has one leader";
            EXPECT_GT(won->until, world_.now);
            if (written_.counter > 0) {
                ASSERT_TRUE(won->last.has_value()) << "a leader knows the last round";
                EXPECT_GE(won->last->generation, written_);
            }
        } else if (const auto* round = std::get_if<RoundWritten>(&effect); round != nullptr && round->written) {
            EXPECT_GT(round->generation, written_) << "no round of an earlier leader after one of a later";
            written_ = round->generation;
            EXPECT_EQ(round->generation.term, World::all<WonElection>(who).back().term);
        }
    }

    World world_;
    std::set<Term> terms_;
    std::map<Term, std::uint32_t> counters_;
    Generation written_;
};

TEST(EtcdElectionRandom, KeepsItsPromises) {
    for (unsigned seed = 1; seed <= 300; ++seed) {
        SCOPED_TRACE("seed " + std::to_string(seed));
        Trial(seed).run();
        if (testing::Test::HasFailure()) {
            return;
        }
    }
}

}  // namespace
}  // namespace ddl::core
