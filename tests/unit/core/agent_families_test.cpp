// What workers leave behind: who has the rest of the grace, who is killed at once, and what is said meanwhile.
#include <csignal>

#include <gmock/gmock.h>

#include "unit/core/agent_harness.hpp"

namespace ddl::core {
namespace {

using std::chrono::milliseconds;
using std::chrono::seconds;
using ::testing::ElementsAre;
using ::testing::HasSubstr;
using ::testing::IsEmpty;

const Swept kOneLeft{1, false, "process 9 (python3, state S)"};

WorkerEnded died_of(int local_rank, int signal) {
    WorkerEnded ended = AgentHarness::ended(local_rank, signal);
    ended.signalled = true;
    return ended;
}

// Answers looks until a family is killed, or the node has gone on; returns when.
Duration time_until_killed(AgentHarness& agent, const Swept& seen = kOneLeft) {
    const Instant before = agent.now();
    agent.step(seen);
    while (agent.now() < before + seconds(60)) {
        const std::string effects = agent.time();
        if (effects.find("KILL") != std::string::npos) {
            break;
        }
        if (effects.find("look") != std::string::npos) {
            agent.step(seen);
        }
    }
    return agent.now() - before;
}

TEST(Families, OfSignalledWorkersHaveTheRestOfTheGrace) {
    AgentHarness agent;
    agent.stop();
    agent.advance(milliseconds(500));
    agent.step(AgentHarness::ended(0, 0, true));
    EXPECT_EQ(agent.text(AgentHarness::ended(1, 0, true)), "sweep TERM");
    EXPECT_THAT(agent.last<SweepFamilies>().at_once, IsEmpty());
    EXPECT_EQ(time_until_killed(agent), milliseconds(1500));
    EXPECT_EQ(agent.text(Swept{0, true, ""}), "close, prepare");
}

TEST(Families, AreToldOnceAndThenOnlyLookedAt) {
    AgentHarness agent;
    agent.sweep();
    agent.step(kOneLeft);
    EXPECT_EQ(agent.time(), "look");
    EXPECT_EQ(agent.text(Swept{0, true, ""}), "close, prepare") << "nobody waits for the end of the grace";
}

TEST(Families, OfWorkersThatFailedAreKilledAtOnceBesideTheOthers) {
    AgentHarness agent;
    agent.run();
    agent.step(AgentHarness::ended(0, 3));
    agent.hear(wire::Stop{{0, 1}, wire::StopReason::kFailure, "rank 2 died"});
    EXPECT_EQ(agent.text(AgentHarness::ended(1, 0, true)), "sweep TERM");
    EXPECT_THAT(agent.last<SweepFamilies>().at_once, ElementsAre(0));
    agent.step(kOneLeft);
    EXPECT_EQ(agent.time(), "look");
    EXPECT_THAT(agent.last<SweepFamilies>().at_once, ElementsAre(0)) << "they may have forked meanwhile";
}

TEST(Families, OfSucceededWorkersHaveAGraceInTheLastRoundOnly) {
    for (const bool last : {false, true}) {
        AgentHarness agent;
        agent.run();
        agent.step(AgentHarness::ended(0, 0));
        if (last) {
            agent.step(SignalCame{SIGTERM});
        } else {
            agent.hear(wire::Stop{{0, 1}, wire::StopReason::kFailure, "rank 3 died"});
        }
        EXPECT_EQ(agent.text(AgentHarness::ended(1, 0, true)), "sweep TERM");
        EXPECT_EQ(agent.last<SweepFamilies>().at_once, last ? std::vector<int>{} : std::vector<int>{0});
    }
}

TEST(Families, HaveNoGraceWhereTheirWorkersHadNone) {
    AgentSettings settings = agent_settings();
    settings.restart_grace = {};
    AgentHarness none(settings);
    none.stop();
    none.step(died_of(0, SIGKILL));
    EXPECT_EQ(none.text(AgentHarness::ended(1, 0, true)), "sweep KILL");
    AgentHarness over;
    over.stop();
    EXPECT_EQ(over.time(), "say, KILL to 0+1");
    over.step(AgentHarness::ended(0, 9, true));
    EXPECT_EQ(over.text(AgentHarness::ended(1, 9, true)), "sweep KILL");
}

TEST(Families, AreKilledByASecondSignal) {
    AgentHarness agent;
    agent.leave();
    agent.step(AgentHarness::ended(0, 0, true));
    agent.step(AgentHarness::ended(1, 0, true));
    agent.step(kOneLeft);
    EXPECT_EQ(agent.text(SignalCame{SIGTERM}), "sweep KILL");
}

// A scheduler may signal every process of the job; the shell around a program is gone before its agent can signal it.
TEST(Families, OfWorkersThatSomebodySignalledTogetherWithTheAgentHaveTheGrace) {
    AgentHarness agent;
    agent.leave();
    agent.step(died_of(0, SIGTERM));
    EXPECT_EQ(agent.text(died_of(1, SIGTERM)), "sweep TERM");
    EXPECT_THAT(agent.last<SweepFamilies>().at_once, IsEmpty());
    AgentHarness alone;
    alone.run();
    alone.step(died_of(0, SIGTERM));
    alone.step(died_of(1, SIGTERM));
    alone.time();
    EXPECT_EQ(alone.hear(wire::Stop{{0, 1}, wire::StopReason::kFailure, ""}), "say, sweep KILL");
}

// ---- leases -----------------------------------------------------------------------------------------------------

class LeasedFamilies : public LeasedAgent {
public:
    // What one worker left is still there.
    void sweep_after(const AgentEvent& end) {
        run_with_lease();
        step(end);
        step(AgentHarness::ended(0, 0, true));
        step(AgentHarness::ended(1, 0, true));
        step(kOneLeft);
    }
};

const FromCoordinator kStop{wire::Stop{{0, 1}, wire::StopReason::kMembership, "growth"}};

TEST(LeasedFamilies, AreKilledWhenTheSessionIsLost) {
    LeasedFamilies stopped;
    stopped.sweep_after(kStop);
    EXPECT_EQ(stopped.text(SessionDown{"reset"}), "say, sweep KILL");
    LeasedFamilies leaving;
    leaving.sweep_after(SignalCame{SIGTERM});
    EXPECT_EQ(leaving.text(SessionDown{"reset"}), "sweep KILL");
}

TEST(LeasedFamilies, AreKilledAtOnceAlsoBesideWorkersThatStay) {
    LeasedFamilies agent;
    agent.run_with_lease();
    agent.step(WorkerRegistered{0, true});
    agent.step(kStop);
    agent.step(WorkerReleased{0, 1});
    EXPECT_EQ(agent.text(AgentHarness::ended(1, 0, true)), "sweep TERM");
    agent.step(kOneLeft);
    EXPECT_EQ(agent.text(SessionDown{"reset"}), "say, sweep KILL");
}

TEST(LeasedFamilies, AreKilledWhenNoLeaseIsLeft) {
    for (const AgentEvent& end : {AgentEvent(kStop), AgentEvent(SignalCame{SIGTERM})}) {
        LeasedFamilies agent;
        agent.sweep_after(end);
        EXPECT_EQ(time_until_killed(agent), seconds(4));
    }
}

TEST(LeasedFamilies, NeedNoLeaseOnceTheJobIsOver) {
    LeasedFamilies agent;
    agent.run_with_lease();
    agent.step(AgentHarness::ended(0, 0));
    agent.step(AgentHarness::ended(1, 0));
    EXPECT_EQ(agent.hear(wire::JobOver{0, wire::ExitOrigin::kSuccess, "", {}, 0}), "sweep TERM");
    EXPECT_EQ(time_until_killed(agent), seconds(30));
}

// ---- what is said -----------------------------------------------------------------------------------------------

TEST(Families, AreNamedOnceAfterTwoSeconds) {
    AgentHarness agent;
    agent.finish_workers();
    EXPECT_EQ(agent.hear(wire::JobOver{0, wire::ExitOrigin::kSuccess, "", {}, 0}), "sweep TERM");
    std::vector<std::string> said;
    while (agent.now() < Instant(seconds(29))) {
        agent.step(kOneLeft);
        if (agent.time().find("say") != std::string::npos) {
            said.push_back(agent.last<Say>().message.line());
            EXPECT_EQ(agent.now(), Instant(seconds(2)));
        }
    }
    EXPECT_THAT(said, ElementsAre("the workers have ended; waiting for their child processes: process 9 (python3, "
                                  "state S); SIGKILL in 28 s (--shutdown-timeout)"));
}

TEST(Families, AreNamedWhenTheyOutlastTheirKill) {
    AgentHarness agent;
    agent.kill_families();
    agent.step(kOneLeft);
    agent.advance(seconds(3));
    agent.step(AgentTime{});
    EXPECT_THAT(agent.last<Say>().message.line(), HasSubstr("waiting for process 9"));
}

TEST(Families, OfSucceededWorkersMayOutliveOnlyAJobThatEndsByItself) {
    const auto may_outlive = [](const AgentEvent& end) {
        AgentHarness agent;
        agent.run();
        agent.step(AgentHarness::ended(0, 0));
        agent.step(end);
        agent.step(AgentHarness::ended(1, 0, true));
        return agent.last<SweepFamilies>().succeeded;
    };
    const auto stop = [](bool is_last) {
        return FromCoordinator{wire::Stop{{0, 1}, wire::StopReason::kFailure, "rank 3 died", false, is_last}};
    };
    EXPECT_THAT(may_outlive(stop(true)), ElementsAre(0));
    EXPECT_THAT(may_outlive(stop(false)), IsEmpty());
    EXPECT_THAT(may_outlive(SignalCame{SIGTERM}), IsEmpty());
}

}  // namespace
}  // namespace ddl::core
