// How long an agent lets its workers save before a restart and before a scheduler's limit, and what it says then.
#include <gmock/gmock.h>

#include "unit/core/agent_harness.hpp"

namespace ddl::core {
namespace {

using std::chrono::seconds;

AgentSettings untyped(AgentSettings settings = agent_settings()) {
    settings.waits_for_saves = settings.uses_early_warning = true;
    return settings;
}

struct Kill {
    Duration after{};
    std::string line;
};

// Every look has this answer.
Kill first_kill(AgentHarness& agent, const SavesSeen& seen = {true, {}}) {
    const Instant start = agent.now();
    std::string done;
    while (done.find("KILL") == std::string::npos) {
        done = agent.time();
        done = done.find("look for saves") == std::string::npos ? done : agent.text(seen);
    }
    return {agent.now() - start, agent.last<Say>().message.line()};
}

TEST(AgentSaves, RanksThatOnlyWaitAreKilledAfterTheShortGrace) {
    AgentHarness agent(untyped());
    agent.stop();
    const Kill kill = first_kill(agent, {false, {0, 1}});
    EXPECT_EQ(kill.after, seconds(2));
    EXPECT_EQ(kill.line,
              "sending SIGKILL to ranks 2, 3 after 2 s: no save is under way; --restart-grace sets how long workers "
              "may take to end");
}

TEST(AgentSaves, WhileOneMaySaveAllHaveTheShutdownTimeout) {
    AgentHarness agent(untyped());
    agent.stop();
    const Kill kill = first_kill(agent, {true, {1}});
    EXPECT_EQ(kill.after, seconds(30));
    EXPECT_THAT(kill.line, ::testing::HasSubstr("ranks 2, 3 after 30 s: the time is up; --restart-grace"));
}

TEST(AgentSaves, WaitersStayWhileAnotherNodeSaves) {
    LeasedAgent agent(untyped(LeasedAgent::settings()));
    agent.run_with_lease();
    agent.hear(wire::Stop{{0, 1}, wire::StopReason::kFailure, "why"});
    agent.time();
    EXPECT_TRUE(agent.last_message<wire::Beat>().saving);
    agent.hear(wire::Lease{3, seconds(4), false, true});
    agent.advance(seconds(2));
    EXPECT_EQ(agent.text(SavesSeen{false, {0, 1}}), "-");
    agent.time();
    EXPECT_FALSE(agent.last_message<wire::Beat>().saving);
    agent.lease(4);
    EXPECT_EQ(agent.text(SavesSeen{false, {0, 1}}), "say, KILL to 0+1");
}

TEST(AgentSaves, AProgramBehindAWrapperIsJudgedLikeAWorker) {
    AgentHarness agent(untyped());
    agent.sweep();
    agent.step(Swept{1, false, "process 7"});
    agent.advance(seconds(3));
    EXPECT_EQ(agent.text(SavesSeen{true, {}}), "-");
    agent.step(SavesSeen{false, {1}});
    EXPECT_EQ(agent.last<SweepFamilies>().at_once, std::vector{1});
}

Duration grace_with(Duration left, const AgentEvent& stop, AgentSettings settings = untyped()) {
    settings.ends_at = Instant(left);
    AgentHarness agent(settings);
    agent.run();
    agent.step(stop);
    const Kill kill = first_kill(agent);
    EXPECT_THAT(kill.line, ::testing::HasSubstr("--shutdown-timeout"));
    return kill.after;
}

TEST(AgentSaves, AnEarlyWarningGivesTheTimeUntilTheLimit) {
    const SignalCame term{SIGTERM};
    EXPECT_EQ(grace_with(seconds(300), term), seconds(290));
    EXPECT_EQ(grace_with(seconds(300), SignalCame{.signal = SIGTERM, .asks = true}), seconds(290));
    EXPECT_EQ(grace_with(seconds(5), term), seconds(30));
    EXPECT_EQ(grace_with(seconds(9000), term), seconds(30)) << "that is no warning";
    EXPECT_EQ(grace_with(seconds(300), SignalCame{SIGINT}), seconds(30)) << "nor is Ctrl-C";
    EXPECT_EQ(grace_with(seconds(300), term, agent_settings()), seconds(30)) << "typed";
}

TEST(AgentSaves, AnotherNodeMayGetTheWarningFirst) {
    wire::JobOver over;
    over.signal = SIGTERM;
    EXPECT_EQ(grace_with(seconds(300), FromCoordinator{over}), seconds(290));
    wire::Stop stop{{0, 1}, wire::StopReason::kMembership, "why"};
    EXPECT_EQ(grace_with(seconds(300), FromCoordinator{stop}), seconds(30));
    stop.signal = SIGTERM;
    EXPECT_EQ(grace_with(seconds(300), FromCoordinator{stop}), seconds(290));
}

AgentSettings with_ten_minutes() {
    AgentSettings settings = agent_settings();
    settings.teardown_timeout = seconds(600);
    return settings;
}

// Answers every look with `seen`, until the agent does something else than look and talk.
std::string next_deed(AgentHarness& agent, const WorkerSeen& seen, std::vector<std::string>* lines = nullptr) {
    for (;;) {
        std::string done = agent.time();
        done = done == "look at 0" ? agent.text(seen) : done;
        if (done != "say") {
            return done;
        }
        if (lines != nullptr) {
            lines->push_back(agent.last<Say>().message.line());
        }
    }
}

TEST(AgentTeardown, SaysWhatItWaitsForUntilTheLimit) {
    AgentHarness agent(with_ten_minutes());
    agent.stop();
    const WorkerSeen seen{0, "sh, state D"};
    EXPECT_EQ(next_deed(agent, seen), "say, KILL to 0+1");
    std::vector<std::string> lines;
    EXPECT_EQ(next_deed(agent, seen, &lines), "report, finish 68");
    EXPECT_EQ(agent.now(), Instant(seconds(602)));
    EXPECT_EQ(lines.size(), 60U);
    EXPECT_EQ(lines.front(),
              "waiting for rank 2 (pid 100, sh, state D) to release its memory and devices; 598 s left "
              "(--teardown-timeout)");
}

TEST(AgentTeardown, GreetsANewCoordinatorOnceWhileItWaits) {
    for (const bool is_welcomed_first : {true, false}) {
        AgentHarness agent(with_ten_minutes());
        agent.run();
        agent.step(SessionDown{"reset"});
        const WorkerSeen seen{0, "sh, state D"};
        EXPECT_EQ(next_deed(agent, seen), "say, KILL to 0+1");
        EXPECT_EQ(agent.text(SessionUp{"10.0.0.2"}), "-");
        EXPECT_EQ(next_deed(agent, seen), "say, hello");
        if (is_welcomed_first) {
            EXPECT_EQ(agent.hear(wire::Welcome{"job", 0, {}}), "-");
        }
        agent.step(AgentHarness::ended(0, 0, true));
        agent.step(AgentHarness::ended(1, 0, true));
        EXPECT_EQ(agent.text(Swept{0, true, ""}), is_welcomed_first ? "close, prepare" : "close");
        EXPECT_EQ(agent.hear(wire::Welcome{"job", 0, {}}), is_welcomed_first ? "-" : "prepare");
    }
}

TEST(AgentTeardown, CutsADumpShortAtTheLimitAndWaitsOnceMore) {
    AgentHarness agent(with_ten_minutes());
    agent.stop();
    const WorkerSeen seen{0, "sh, state D", true};
    next_deed(agent, seen);
    EXPECT_FALSE(agent.last<SignalWorkers>().ends_dumps);
    EXPECT_EQ(next_deed(agent, seen), "say, KILL to 0+1");
    EXPECT_TRUE(agent.last<SignalWorkers>().ends_dumps);
    EXPECT_EQ(agent.now(), Instant(seconds(602)));
    EXPECT_EQ(next_deed(agent, seen), "report, finish 68");
    EXPECT_EQ(agent.now(), Instant(seconds(1202)));
}

}  // namespace
}  // namespace ddl::core
