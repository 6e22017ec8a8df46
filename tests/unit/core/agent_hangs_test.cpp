// Workers that miss a time limit of their own.
#include <gmock/gmock.h>

#include "core/rounds/restart_policy.hpp"
#include "support/stack_text.hpp"
#include "unit/core/agent_harness.hpp"

namespace ddl::core {
namespace {

using std::chrono::seconds;
using ::testing::ElementsAre;
using ::testing::HasSubstr;
using ::testing::SizeIs;

const char kWhat[] = "in section 'step' for 12.0 s, limit 10 s";

Hung hung(int local_rank, bool stopped = false) {
    return {local_rank, kWhat, seconds(2), stopped};
}

TEST(HungWorkers, AreNamedAndFail) {
    AgentHarness agent;
    agent.run();
    agent.advance(seconds(60));
    EXPECT_EQ(agent.text(WorkersHung{{hung(1)}, {}}), "failed 3");
    const wire::Death death = agent.last_message<wire::Failed>().death;
    EXPECT_EQ(death.kind, wire::DeathKind::kHung);
    EXPECT_EQ(death.age, seconds(2)) << "whoever died before it missed its limit comes first";
    EXPECT_EQ(exit_code_of(death), 134);
    EXPECT_EQ(describe(death), "rank 3 on n1 (pid 101) hung (in section 'step' for 12.0 s, limit 10 s)");
}

TEST(HungWorkers, ThatWereStoppedSaySo) {
    AgentHarness agent;
    agent.run();
    agent.step(WorkersHung{{hung(0, true)}, {}});
    const wire::Death death = agent.last_message<wire::Failed>().death;
    EXPECT_EQ(death.message, std::string(kWhat) + "; it had been suspended, as by SIGSTOP");
    EXPECT_EQ(exit_code_of(death), 128 + SIGSTOP);
}

TEST(HungWorkers, AreSignalledEvenIfTheyWouldStay) {
    AgentHarness agent;
    agent.run();
    agent.step(WorkerRegistered{0, true});
    agent.step(WorkerRegistered{1, true});
    agent.step(WorkersHung{{hung(1)}, {}});
    EXPECT_EQ(agent.hear(wire::Stop{{0, 1}, wire::StopReason::kFailure, "why"}), "say, break 0, TERM to 1");
    agent.step(WorkerReleased{0, 1});
    agent.step(AgentHarness::ended(1, SIGTERM, true));
    agent.step(Swept{0, true, ""});
    agent.step(StorePrepared{40102});
    const auto ready = agent.last_message<wire::Ready>();
    ASSERT_THAT(ready.deaths, SizeIs(1)) << "one death, not two";
    EXPECT_EQ(ready.deaths[0].kind, wire::DeathKind::kHung);
    EXPECT_EQ(ready.deaths[0].age, seconds(2));
}

TEST(HungWorkers, OfWhichAnotherNodeWasFirstAreToldWithReady) {
    AgentHarness agent;
    agent.run();
    agent.hear(wire::Stop{{0, 1}, wire::StopReason::kFailure, "rank 0 hung"});
    EXPECT_EQ(agent.text(WorkersHung{{hung(0), hung(1)}, {{{2, 3}, wire::parse_stack("barrier")}}}), "-");
    agent.step(AgentHarness::ended(0, SIGTERM, true));
    agent.step(AgentHarness::ended(1, SIGTERM, true));
    agent.step(Swept{0, true, ""});
    agent.step(StorePrepared{40102});
    const auto ready = agent.last_message<wire::Ready>();
    ASSERT_THAT(ready.deaths, SizeIs(2));
    EXPECT_THAT(ready.traces, ElementsAre(wire::Trace{{2, 3}, wire::parse_stack("barrier")}));
}

TEST(HungWorkers, ThatHaveEndedMeanwhileDoNotHang) {
    AgentHarness agent;
    agent.run();
    agent.step(AgentHarness::ended(0, 0));
    EXPECT_EQ(agent.text(WorkersHung{{hung(0), hung(7)}, {}}), "-");
}

const wire::Stop kHangElsewhere{{0, 1}, wire::StopReason::kFailure, "rank 0 hung", true};

TEST(HungRound, EndsOnceItIsKnownWhatTheWorkersDo) {
    AgentHarness agent;
    agent.run();
    EXPECT_EQ(agent.hear(kHangElsewhere), "say, trace");
    EXPECT_EQ(agent.text(WorkersHung{{}, {{{2, 3}, wire::parse_stack("barrier")}}}), "TERM to 0+1");
    agent.step(AgentHarness::ended(0, SIGTERM, true));
    agent.step(AgentHarness::ended(1, SIGTERM, true));
    agent.step(Swept{0, true, ""});
    agent.step(StorePrepared{40102});
    EXPECT_THAT(agent.last_message<wire::Ready>().traces,
                ElementsAre(wire::Trace{{2, 3}, wire::parse_stack("barrier")}));
    agent.hear(AgentHarness::assignment(2));
    EXPECT_THAT(agent.last<Say>().message.line(), HasSubstr("before the restart: ranks 2-3 barrier"));
}

TEST(HungRound, IsNotLookedAtTwice) {
    AgentHarness agent;
    agent.run();
    agent.step(WorkersHung{{hung(1)}, {{{2, 3}, wire::parse_stack("barrier")}}});
    EXPECT_EQ(agent.hear(kHangElsewhere), "say, TERM to 0+1");
}

TEST(HungRound, EndsAlsoWhenItsWorkersHaveFinishedMeanwhile) {
    AgentHarness agent;
    agent.run();
    agent.hear(kHangElsewhere);
    agent.step(AgentHarness::ended(0, 0));
    agent.step(AgentHarness::ended(1, 0));
    EXPECT_EQ(agent.text(WorkersHung{}), "sweep KILL") << "and the node gets ready again";
}

TEST(HungRound, WaitsForNoTracesWhenItEndsForAnotherReason) {
    AgentHarness agent;
    agent.run();
    agent.hear(kHangElsewhere);
    EXPECT_THAT(agent.text(SignalCame{SIGTERM}), HasSubstr("TERM to 0+1"));
    EXPECT_EQ(agent.text(WorkersHung{}), "-");
}

}  // namespace
}  // namespace ddl::core
