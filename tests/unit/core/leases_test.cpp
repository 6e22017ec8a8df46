// Leases from both ends: how an agent fences itself, whom a coordinator holds for lost, and for how long it may act.
#include <gmock/gmock.h>

#include "unit/core/agent_harness.hpp"
#include "unit/core/coordinator_harness.hpp"

namespace ddl::core {
namespace {

using std::chrono::milliseconds;
using std::chrono::seconds;
using ::testing::HasSubstr;
using ::testing::Not;

// ---- the agent --------------------------------------------------------------------------------------------------

TEST(AgentLease, BeatsTwiceAtOnceAndThenTwentyFiveTimesInALease) {
    LeasedAgent agent;
    agent.join();
    EXPECT_THAT(agent.hear(wire::Welcome{"job", 0, {}}), HasSubstr("beat 1"));
    agent.step(StorePrepared{40101});
    EXPECT_EQ(agent.lease(1), "beat 2") << "which tells the coordinator that the first lease has arrived";
    EXPECT_EQ(agent.lease(2), "-");
    const Instant answered = agent.now();
    EXPECT_EQ(agent.time(), "beat 3");
    EXPECT_EQ(agent.now() - answered, milliseconds(200));
    EXPECT_EQ(agent.lease(2), "-") << "an answer to an older beat";
}

TEST(AgentLease, KillsItsWorkersWhenNoLeaseIsLeft) {
    LeasedAgent agent;
    agent.run_with_lease();
    agent.advance(seconds(1));
    agent.step(AgentTime{});
    agent.advance(milliseconds(2900));
    EXPECT_THAT(agent.text(AgentTime{}), Not(HasSubstr("KILL")));
    agent.advance(milliseconds(100));
    EXPECT_EQ(agent.text(AgentTime{}), "say, drop session, say, KILL to 0+1") << "4 s after the beat was sent";
}

TEST(AgentLease, CountsFromTheBeatHoweverLateTheAnswer) {
    LeasedAgent agent;
    agent.run_with_lease();
    agent.advance(seconds(1));
    agent.step(AgentTime{});
    agent.advance(seconds(2));
    agent.lease(3);
    agent.advance(milliseconds(1500));
    EXPECT_THAT(agent.text(AgentTime{}), Not(HasSubstr("KILL"))) << "beat 3 was sent at 1 s";
    agent.advance(milliseconds(600));
    EXPECT_THAT(agent.text(AgentTime{}), HasSubstr("KILL to 0+1"));
}

TEST(AgentLease, ALeaseOfNothingKeepsTheSessionButNotTheWorkers) {
    LeasedAgent agent;
    agent.run_with_lease();
    for (std::uint64_t number = 3; number < 7; ++number) {
        agent.advance(seconds(1));
        EXPECT_THAT(agent.text(AgentTime{}), number < 6 ? HasSubstr("beat") : HasSubstr("KILL to 0+1"));
        agent.lease(number, seconds(0));
    }
}

TEST(AgentLease, DoesNotBeginARoundWhoseAssignmentIsTooOld) {
    LeasedAgent agent;
    agent.wait();
    agent.lease(1);
    agent.advance(milliseconds(4500));
    wire::Assignment round = LeasedAgent::assignment(1);
    round.lease_beat = 2;
    round.lease_limit = seconds(4);
    EXPECT_EQ(agent.hear(round), "drop session, say, close");
}

TEST(AgentLease, ALostSessionLeavesTheWorkersNoGrace) {
    LeasedAgent agent;
    agent.run_with_lease();
    EXPECT_EQ(agent.text(SessionDown{"reset"}), "say, KILL to 0+1");
}

TEST(AgentLease, TheCoordinatorInThisProcessMayTakeALeaseBack) {
    LeasedAgent agent;
    agent.step(SessionUp{"", true});
    agent.hear(wire::Welcome{"job", 0, {}});
    agent.step(StorePrepared{40101});
    agent.lease(1, std::chrono::hours(1));
    wire::Assignment round = LeasedAgent::assignment(1);
    round.lease_beat = 2;
    round.lease_limit = std::chrono::hours(1);
    agent.hear(round);
    agent.step(WorkerStarted{0, 100});
    agent.lease(2, seconds(1));
    agent.advance(seconds(1));
    EXPECT_THAT(agent.text(AgentTime{}), HasSubstr("KILL to 0")) << "and it stays in its session";
    EXPECT_EQ(agent.text(AgentHarness::ended(0, 9, true)).find("drop session"), std::string::npos);
}

TEST(AgentLease, EndsARoundWhoseWorkersHaveYetToStart) {
    LeasedAgent agent;
    agent.step(SessionUp{"", true});
    agent.hear(wire::Welcome{"job", 0, {}});
    agent.step(StorePrepared{40101});
    agent.lease(1, seconds(1));
    wire::Assignment round = LeasedAgent::assignment(1);
    round.lease_beat = 2;
    round.lease_limit = seconds(1);
    EXPECT_THAT(agent.hear(round), HasSubstr("start"));
    agent.advance(seconds(1));
    EXPECT_THAT(agent.text(AgentTime{}), HasSubstr("sweep")) << "which calls the starts off";
}

TEST(AgentLease, LooksElsewhereWhenNobodyWelcomesIt) {
    LeasedAgent agent;
    agent.join();
    agent.advance(seconds(5));
    EXPECT_EQ(agent.text(AgentTime{}), "say, drop session") << "the notice of a seeking agent, and another try";
}

TEST(AgentLease, WhatANodeSaysOfAJobThatItHasLostIsDoubtful) {
    AgentHarness lost;
    lost.seek_again();
    lost.advance(seconds(60));
    lost.step(AgentTime{});
    EXPECT_TRUE(lost.last<Report>().over.without_quorum);
    AgentHarness told;
    told.leave();
    told.hear(wire::JobOver{});
    told.step(AgentHarness::ended(0, 0, true));
    told.step(AgentHarness::ended(1, 0, true));
    told.step(Swept{0, true, ""});
    EXPECT_FALSE(told.last<Report>().over.without_quorum);
}

// ---- the coordinator --------------------------------------------------------------------------------------------

using C = CoordinatorHarness;

CoordinatorSettings leased(bool takeover = false) {
    CoordinatorSettings settings = coordinator_settings();
    settings.terms.lease = seconds(5);
    settings.terms.takeover = takeover;
    settings.self = {"n0", "process of n0", "10.0.0.1", 29400};
    return settings;
}

TEST(CoordinatorLease, GrantsFourFifths) {
    C coordinator(leased());
    coordinator.join(0);
    coordinator.join(1);
    EXPECT_EQ(coordinator.say(1, wire::Beat{1}), "1:lease 1 for 4s");
}

TEST(CoordinatorLease, ASilentNodeIsLostAfterTheLeaseTimeout) {
    C coordinator(leased());
    coordinator.run();
    coordinator.say(1, wire::Beat{1});
    const Instant heard = coordinator.now();
    std::string text;
    while (text.find("drop 1") == std::string::npos && coordinator.now() < heard + seconds(10)) {
        text = coordinator.time();
    }
    EXPECT_THAT(text, HasSubstr("drop 1"));
    EXPECT_GE(coordinator.now(), heard + seconds(5));
    EXPECT_LE(coordinator.now(), heard + milliseconds(5500));
}

TEST(CoordinatorLease, ItsOwnAbsenceIsNobodysSilence) {
    C coordinator(leased());
    coordinator.run();
    coordinator.say(1, wire::Beat{1});
    coordinator.advance(seconds(60));
    EXPECT_THAT(coordinator.text(TimePassed{}), Not(HasSubstr("drop 1")));
}

// All were stopped for a while, and n1 has found its lease over.
TEST(CoordinatorLease, WhoLeavesBecauseOfItsAbsenceIsNotLost) {
    for (const bool absent : {false, true}) {
        C coordinator(leased());
        coordinator.run();
        for (std::uint64_t beat = 1; beat < 20; ++beat) {
            coordinator.advance(milliseconds(500));
            coordinator.say(1, wire::Beat{beat});
        }
        coordinator.advance(absent ? seconds(60) : seconds(1));
        coordinator.gone(1);
        const std::string why = coordinator.sent<wire::Stop>(0).why;
        EXPECT_EQ(why.find("n1 was lost") == std::string::npos, absent) << why;
    }
}

// Three nodes or more of which n0 coordinates, and agree on rounds; `owners` have one of several endpoints each.
class VotingCoordinator : public C {
public:
    explicit VotingCoordinator(const CoordinatorSettings& settings = leased(true), const std::set<int>& owners = {})
        : C(settings) {
        for (int peer = 0; peer < settings.terms.max_nodes; ++peer) {
            arrive(peer);
            wire::Hello greeting = hello(peer);
            greeting.node.hub_port = 1;
            greeting.node.candidate = owners.count(peer) > 0;
            say(peer, greeting);
            say(peer, ready(peer));
        }
    }
};

TEST(CoordinatorQuorum, TellsEachMemberWhoVotes) {
    const VotingCoordinator coordinator;
    const wire::RoundConfig config = coordinator.sent<wire::Assignment>(1).config;
    ASSERT_EQ(config.voters.size(), 3U);
    EXPECT_EQ(config.voters[0].name, "n0") << "the coordinator first";
    EXPECT_EQ(config.voters[2].address, "10.0.0.3");
    EXPECT_EQ(config.nodes, 3);
}

TEST(CoordinatorQuorum, PutsOwnersOfEndpointsBeforeOthers) {
    CoordinatorSettings settings = leased(true);
    settings.terms.min_nodes = settings.terms.max_nodes = 4;
    const VotingCoordinator coordinator(settings, {0, 3});
    std::string names;
    for (const wire::Contact& voter : coordinator.sent<wire::Assignment>(1).config.voters) {
        names += voter.name + " ";
    }
    EXPECT_EQ(names, "n0 n3 n1 n2 ");
}

TEST(CoordinatorQuorum, ProposesARoundBeforeItOpensIt) {
    VotingCoordinator coordinator;
    coordinator.say(1, C::failed(2, 1));
    for (const int peer : {0, 1}) {
        coordinator.say(peer, C::ready(peer, 1));
    }
    EXPECT_THAT(coordinator.say(2, C::ready(2, 1)), HasSubstr("1:propose 2, 2:propose 2"));
    EXPECT_THAT(coordinator.say(2, wire::Accepted{{0, 2}, true, 0}), HasSubstr("0:assignment 2"))
        << "itself and one other are half of three";
}

// Two of three are told to stop at the same time, and n0 may go on by itself.
TEST(CoordinatorQuorum, WhoeverLeavesInOrderLeavesItsVote) {
    for (const bool in_order : {false, true}) {
        CoordinatorSettings settings = leased(true);
        settings.terms.min_nodes = 1;
        VotingCoordinator coordinator(settings);
        for (const int peer : {1, 2}) {
            coordinator.say(peer, wire::Leaving{15, ""});
        }
        coordinator.say(0, C::ready(0, 1));
        std::string text;
        for (const int peer : {1, 2}) {
            text += in_order ? coordinator.say(peer, wire::Retire{}) : "";
            text += coordinator.gone(peer);
        }
        EXPECT_EQ(text.find("0:assignment 2") != std::string::npos, in_order) << text;
    }
}

TEST(CoordinatorQuorum, EndsWhenAVoterFollowsALaterTerm) {
    VotingCoordinator coordinator;
    EXPECT_THAT(coordinator.say(1, wire::Accepted{{0, 2}, false, 4}), HasSubstr("term lost"));
}

TEST(CoordinatorQuorum, AVoterThatRefusesIsDropped) {
    VotingCoordinator coordinator;
    coordinator.say(1, C::failed(2, 1));
    for (const int peer : {0, 1, 2}) {
        coordinator.say(peer, C::ready(peer, 1));
    }
    EXPECT_THAT(coordinator.say(2, wire::Accepted{{0, 2}, false, 0}), HasSubstr("drop 2"));
}

TEST(CoordinatorQuorum, GrantsNothingWithoutVoters) {
    VotingCoordinator coordinator;
    coordinator.gone(1);
    coordinator.gone(2);
    EXPECT_EQ(coordinator.say(0, wire::Beat{1}), "0:lease 1 for 0s");
}

// n1 has lost its connection, and comes back before that was noticed here, where only its workers' end is awaited.
TEST(CoordinatorQuorum, ANewSessionMayLetARetiringCoordinatorGo) {
    CoordinatorSettings settings = leased(true);
    settings.terms.min_nodes = 1;
    VotingCoordinator coordinator(settings);
    coordinator.say(0, wire::Leaving{15, ""});
    coordinator.say(2, C::ready(2, 1));
    coordinator.gone(0);
    coordinator.arrive(5);
    wire::Hello again = coordinator.hello(1);
    again.last = {0, 1};
    EXPECT_THAT(coordinator.say(5, again), HasSubstr("2:retire"));
}

TEST(CoordinatorQuorum, SaysWhatItWaitsForThoughMinNodesAreHere) {
    CoordinatorSettings settings = leased(true);
    settings.terms.min_nodes = 1;
    VotingCoordinator coordinator(settings);
    coordinator.gone(1);
    coordinator.gone(2);
    coordinator.say(0, C::ready(0, 1));
    coordinator.advance(seconds(11));
    coordinator.step(TimePassed{});
    EXPECT_THAT(
        coordinator.sent<wire::Notice>(0).message.line(),
        AllOf(HasSubstr("1 of 3 nodes present (minimum 1): n0"), HasSubstr("1 of the 3 voters are present, 2")));
}

TEST(CoordinatorQuorum, WithoutOneItsVerdictIsDoubtful) {
    VotingCoordinator cut_off;
    cut_off.gone(1);
    cut_off.gone(2);
    cut_off.say(0, C::ready(0, 1));
    cut_off.advance(seconds(60));
    cut_off.step(TimePassed{});
    EXPECT_EQ(cut_off.sent<wire::JobOver>(0).exit_code, kExitTooFewNodes);
    EXPECT_TRUE(cut_off.sent<wire::JobOver>(0).without_quorum);
    C alone;  // nobody else could be elected
    alone.gather_again();
    alone.advance(seconds(60));
    alone.step(TimePassed{});
    EXPECT_EQ(alone.sent<wire::JobOver>(0).exit_code, kExitTooFewNodes);
    EXPECT_FALSE(alone.sent<wire::JobOver>(0).without_quorum);
}

TEST(CoordinatorQuorum, HandsOverOnceNothingRunsAnyMore) {
    VotingCoordinator coordinator;
    EXPECT_THAT(coordinator.say(0, wire::Leaving{SIGTERM, ""}), HasSubstr("1:stop membership, 2:stop membership"));
    coordinator.say(1, C::ready(1, 1));
    coordinator.say(2, C::ready(2, 1));
    const std::string text = coordinator.gone(0);
    EXPECT_THAT(text, HasSubstr("1:retire for n1, drop 1, 2:retire for n1, drop 2, handed over"));
}

// A worker of its own outlives SIGKILL: its agent gives up, and the others go on as if any other node had.
TEST(CoordinatorQuorum, HandsOverWhenItsOwnNodeFails) {
    VotingCoordinator coordinator;
    coordinator.say(1, C::failed(1, 1));
    EXPECT_EQ(coordinator.gone(0), "-") << "the others still end their workers";
    coordinator.say(1, C::ready(1, 1));
    const std::string text = coordinator.say(2, C::ready(2, 1));
    EXPECT_THAT(text, HasSubstr("1:retire for n1, drop 1, 2:retire for n1, drop 2, handed over"));
    VotingCoordinator running;
    EXPECT_EQ(running.gone(0), "1:stop failure, 2:stop failure");
}

TEST(CoordinatorQuorum, GrowsAtACheckpointWhenToldTo) {
    CoordinatorSettings settings = leased();
    settings.terms.scale_up = ScaleUp::kAtCheckpoint;
    settings.terms.scale_up_deadline = seconds(600);
    C coordinator(settings);
    coordinator.run();
    coordinator.join(2);
    EXPECT_THAT(coordinator.sent<wire::Notice>(2).message.line(), HasSubstr("600 s at the latest"));
    coordinator.say(1, wire::CheckpointDone{{0, 1}});
    EXPECT_THAT(coordinator.text(TimePassed{}), HasSubstr("0:stop membership, 1:stop membership"));
}

TEST(CoordinatorQuorum, NeverGrowsWhenToldSo) {
    CoordinatorSettings settings = leased();
    settings.terms.scale_up = ScaleUp::kNever;
    C coordinator(settings);
    coordinator.run();
    coordinator.join(2);
    EXPECT_THAT(coordinator.sent<wire::Notice>(2).message.line(), HasSubstr("--scale-up=never"));
    coordinator.advance(seconds(1));
    EXPECT_THAT(coordinator.text(TimePassed{}), Not(HasSubstr("stop")));
}

// The next coordinator opens its first round before the spares have found it.
TEST(CoordinatorQuorum, ASpareFillsAHoleHoweverLate) {
    CoordinatorSettings settings = leased();
    settings.terms.scale_up = ScaleUp::kNever;
    C coordinator(settings);
    for (const int peer : {0, 1, 2}) {
        coordinator.join(peer);
    }
    coordinator.gone(2);
    coordinator.say(0, C::ready(0, 1));
    EXPECT_THAT(coordinator.say(1, C::ready(1, 1)), HasSubstr("0:assignment 2, 1:assignment 2"));
    coordinator.join(3);
    EXPECT_THAT(coordinator.sent<wire::Notice>(3).message.line(), HasSubstr("in a moment"));
    coordinator.advance(seconds(1));
    EXPECT_THAT(coordinator.text(TimePassed{}), HasSubstr("0:stop membership, 1:stop membership"));
}

}  // namespace
}  // namespace ddl::core
