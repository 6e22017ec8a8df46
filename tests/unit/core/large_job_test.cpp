// What keeps a job of thousands of nodes quick: counts in place of walks, and less said.
#include "core/rounds/large_job.hpp"

#include <random>

#include <gmock/gmock.h>

#include "support/stack_text.hpp"
#include "unit/core/agent_harness.hpp"
#include "unit/core/coordinator_harness.hpp"
#include "unit/core/job_fixture.hpp"

namespace ddl::core {
namespace {

using namespace std::chrono_literals;
using ::testing::ElementsAre;
using ::testing::Field;
using ::testing::HasSubstr;
using ::testing::Not;
using ::testing::SizeIs;

constexpr int kLarge = 257;

void expect_the_truth(const Roster& roster, const std::string& key) {
    const auto walk = [&roster](auto property) {
        return std::count_if(roster.begin(), roster.end(),
                             [property](const auto& one) { return std::invoke(property, one.second); });
    };
    EXPECT_EQ(roster.counts().present, walk(&Peer::is_present));
    EXPECT_EQ(roster.counts().ready, walk(&Peer::ready));
    EXPECT_EQ(roster.counts().ready_survivors, walk(&Peer::is_ready_survivor));
    EXPECT_EQ(roster.counts().working, walk(&Peer::is_working));
    EXPECT_EQ(roster.counts().ending_workers, walk(&Peer::is_ending_workers));
    std::set<PeerId> named;
    std::optional<PeerId> first;
    for (const auto& [id, peer] : roster) {
        if (peer.hello && peer.node().name == key) {
            named.insert(id);
        }
        if (peer.hello && peer.node().incarnation == key && !first) {
            first = id;
        }
    }
    EXPECT_EQ(roster.named(key), named);
    EXPECT_EQ(roster.find(key), first);
}

TEST(Roster, CountsAndIndexesAgreeWithAWalk) {
    std::mt19937 random(1);
    const auto key = [&random] {
        return std::to_string(random() % 5);
    };
    const auto scramble = [&random](PeerState& peer) {
        peer.ready = random() % 2 == 0;
        peer.finished = random() % 2 == 0;
        peer.leaving = random() % 2 == 0;
        peer.member = random() % 2 == 0 ? std::optional(0) : std::nullopt;
        peer.survivor_of = random() % 2 == 0 ? 0 : -1;
    };
    Roster roster;
    for (int step = 0; step < 5000 && !HasFailure(); ++step) {
        const auto id = static_cast<PeerId>(random() % 12);
        const auto action = random() % 5;
        if (!roster.contains(id)) {
            roster.add(id, "");
        } else if (action < 2) {
            wire::Hello hello;
            hello.node.name = key();
            hello.node.incarnation = key();
            roster.greet(id, hello);
        } else if (action == 2) {
            roster.remove(id);
        } else {
            action == 3 ? roster.update(id, scramble) : roster.update_all(scramble);
        }
        expect_the_truth(roster, key());
    }
}

TEST(RoundStandstill, FindsTheHangsThatAWalkFinds) {
    std::mt19937 random(1);
    int hangs = 0;
    for (int round = 0; round < 100; ++round) {
        Job job = job_of(4, true);
        job.settings.terms.hang_timeout = 5s;
        RoundStandstill silence(job);
        Instant output_at{};
        std::map<PeerId, Instant> reported_at;
        for (job.now = second(30); job.now < second(60); job.now += 1s) {
            const auto id = static_cast<PeerId>(random() % 4);
            job.roster.update(id,
                              [&](PeerState& peer) { peer.finished |= id != PeerId::kLocal && random() % 20 == 0; });
            const std::chrono::seconds lasted(random() % 30);
            output_at = std::max(output_at, job.now - lasted);
            reported_at[id] = job.now;
            Instant silent_until = job.now;
            for (const auto& [other, peer] : job.roster) {
                if (peer.is_working()) {
                    silent_until = std::min(silent_until, reported_at[other]);
                }
            }
            const bool hung = silent_until - output_at >= 5s;
            ASSERT_EQ(silence.on_silent(job, id, lasted).has_value(), hung);
            hangs += hung ? 1 : 0;
        }
    }
    EXPECT_GT(hangs, 100);
}

TEST(LargeJob, OthersHearTheFirstCauseTheExitCodeAndTheOddRanks) {
    wire::JobOver verdict;
    for (int rank = 0; rank < 100; ++rank) {  // the first seven have no exit code of their own
        verdict.deaths.push_back(CoordinatorHarness::failed(rank, 1, rank < 7 ? 0 : 3).death);
    }
    verdict.traces = {{{5}, wire::parse_stack("load")}, {std::vector<int>(1000), wire::parse_stack("all_reduce")}};
    wire::JobConfig terms;
    terms.max_nodes = kLarge;
    EXPECT_THAT(verdict_to_tell(terms, verdict).deaths, ElementsAre(verdict.deaths[0], verdict.deaths[7]));
    EXPECT_THAT(verdict_to_tell(terms, verdict).traces, ElementsAre(verdict.traces[0]));
    --terms.max_nodes;
    EXPECT_EQ(wire::encode(verdict_to_tell(terms, verdict)), wire::encode(verdict));
}

TEST(LargeJob, ANodeTellsOneLostPeerAndOneFailureOfItsOwn) {
    AgentContext context{agent_settings()};
    context.settings.terms.max_nodes = kLarge;
    context.settings.node.workers = 4;
    LocalRound round;
    round.begin(context, AgentHarness::assignment(1), "job");
    for (int worker = 0; worker < 4; ++worker) {
        WorkerEnded ended = AgentHarness::ended(worker, 1);
        ended.message = worker < 2 ? "Connection closed by peer" : "ValueError";
        context.effects.clear();
        round.workers().started(worker, 100 + worker);
        round.on_worker_ended(context, ended);
        EXPECT_THAT(context.effects, SizeIs(worker % 2 == 0 ? 1 : 0)) << worker;
    }
    round.say_ready(context, 1, {});
    EXPECT_THAT(std::get<wire::Ready>(std::get<ToCoordinator>(context.effects.back()).message).deaths,
                ElementsAre(Field(&wire::Death::local_rank, 2)));
}

TEST(LargeJob, ACauseThatIsToldLastKeepsItsTraceback) {
    Settlement settlement;
    for (int rank = 0; rank <= 300; ++rank) {
        wire::Death death = CoordinatorHarness::failed(rank, 1).death;
        death.stderr_tail = {"Traceback (most recent call last):", "  step()",
                             rank < 300 ? "RuntimeError: Connection closed by peer" : "KeyError"};
        settlement.note(death, second(rank));
    }
    const std::vector<wire::Death> deaths = settlement.deaths(second(300));
    EXPECT_EQ(deaths.front().rank, 300);
    EXPECT_THAT(deaths.front().stderr_tail, SizeIs(3));
    EXPECT_THAT(deaths.back().stderr_tail, ElementsAre("RuntimeError: Connection closed by peer"));
}

TEST(LargeJob, OnlyVotersBeatOften) {
    for (const bool votes : {false, true}) {
        AgentContext context{LeasedAgent::settings()};
        context.settings.terms.max_nodes = 10'000;
        wire::Assignment round = AgentHarness::assignment(1);
        round.config.voters = {agent_on(0), {"n1", votes ? "n1.1" : "another", "", 1}};
        OwnLease lease;
        lease.start_beats(context);
        lease.on_lease(context, {1, 4s}, false);
        ASSERT_TRUE(lease.begin_round(context, round, false));
        lease.on_lease(context, {2, 4s}, false);
        EXPECT_EQ(lease.next_deadline(), Instant(votes ? 200ms : 1000ms));
    }
}

TEST(LargeJob, NoRoundOpensOnBeatsThatMayHaveQueued) {
    CoordinatorSettings settings = coordinator_settings();
    settings.terms.min_nodes = settings.terms.max_nodes = kLarge;
    settings.terms.lease = 5s;
    CoordinatorHarness coordinator(settings);
    coordinator.join(0);
    coordinator.join(1);
    coordinator.say(1, wire::Beat{1});
    coordinator.advance(3s);
    coordinator.say(1, wire::Beat{2});
    for (int peer = 2; peer < kLarge; ++peer) {
        coordinator.join(peer);
    }
    coordinator.say(1, wire::Beat{3});
    coordinator.time();
    EXPECT_EQ(coordinator.sent<wire::Assignment>(1).lease_beat, 3U);
}

TEST(LargeJob, NodesThatAreLostTogetherCostOneMoreDraft) {
    CoordinatorSettings settings = coordinator_settings();
    settings.terms.max_nodes = kLarge;
    settings.terms.lease = 5s;
    settings.terms.takeover = true;
    settings.self = {"n0", "process of n0", "h0", 1};
    CoordinatorHarness coordinator(settings);
    for (int peer = 0; peer < kLarge; ++peer) {
        wire::Hello hello = coordinator.hello(peer);
        hello.node.hub_port = 1;
        coordinator.arrive(peer);
        coordinator.say(peer, hello);
        coordinator.say(peer, CoordinatorHarness::ready(peer));
    }
    for (int peer = 0; peer < kLarge; ++peer) {
        coordinator.say(peer, CoordinatorHarness::ready(peer, 1));
    }
    EXPECT_EQ(coordinator.sent<wire::Propose>(1).config.nodes, kLarge);
    for (int peer = 100; peer < 110; ++peer) {
        EXPECT_THAT(coordinator.gone(peer), Not(HasSubstr("propose")));
    }
    coordinator.time();
    EXPECT_EQ(coordinator.sent<wire::Propose>(1).config.nodes, kLarge - 10);
}

}  // namespace
}  // namespace ddl::core
