// Nodes that leave because a worker said so, or after a checkpoint of all: both ends of it.
#include <gmock/gmock.h>

#include "unit/core/agent_harness.hpp"
#include "unit/core/coordinator_harness.hpp"

namespace ddl::core {
namespace {

using std::chrono::seconds;
using ::testing::HasSubstr;
using wire::StepAction;

// ---- verdicts ---------------------------------------------------------------------------------------------------

TEST(Verdict, AnUnfitNodeIsLostForTheJobAndRefusedAfterwards) {
    CoordinatorHarness coordinator;
    coordinator.run();
    EXPECT_EQ(coordinator.say(1, wire::Leaving{SIGTERM, "ECC errors"}), "0:stop failure");
    EXPECT_EQ(coordinator.say(0, coordinator.ready(0, 1)), "-") << "n1 still ends its workers";
    coordinator.gone(1);
    EXPECT_THAT(coordinator.sent<wire::Notice>(0).message.line(),
                HasSubstr("node n1 was removed as faulty (ECC errors); restart 1 of 3"));
    coordinator.arrive(5);
    EXPECT_EQ(coordinator.say(5, coordinator.hello(1)), "say, 5:refused, drop 5");
    coordinator.greet(2);
    EXPECT_EQ(coordinator.say(2, coordinator.ready(2)), "0:assignment 2, 2:assignment 2");
}

TEST(Verdict, InVainNamesWhoSaysSo) {
    CoordinatorHarness coordinator;
    coordinator.run();
    coordinator.say(0, coordinator.failed(0, 1));
    coordinator.say(1, wire::DoNotRetry{{0, 1}, 1, "no data"});
    const auto over = coordinator.sent<wire::JobOver>(0);
    EXPECT_EQ(over.why, "rank 1 on n1 reported an error that a restart cannot fix: no data");
    EXPECT_EQ(over.deaths.size(), 1U) << "what else is known";
}

TEST(Verdict, TheAgentOfAnUnfitNodeSaysWhyItLeaves) {
    AgentHarness agent;
    agent.run();
    agent.step(WorkerJudged{1, {wire::VerdictKind::kExcludeNode, "ECC errors"}});
    EXPECT_EQ(agent.last_message<wire::Leaving>().unfit, "rank 3 reported its node as faulty: ECC errors");
    EXPECT_EQ(agent.text(WorkerJudged{1, {wire::VerdictKind::kDoNotRetry, "late"}}), "-");
    agent.step(AgentHarness::ended(0, 0, true));
    agent.step(AgentHarness::ended(1, 3, true));
    EXPECT_EQ(agent.text(Swept{0, true, ""}), "left, report, finish 65");
    EXPECT_THAT(agent.last<Report>().over.why, HasSubstr("node n1 was removed as faulty: rank 3"));
}

// ---- nodes that come after the end ------------------------------------------------------------------------------

CoordinatorHarness over_without(int announced_nodes) {
    CoordinatorSettings settings = coordinator_settings();
    settings.announced_nodes = announced_nodes;
    CoordinatorHarness coordinator(settings);
    coordinator.run();
    coordinator.say(0, wire::Finished{{0, 1}});
    EXPECT_EQ(coordinator.say(1, wire::Finished{{0, 1}}), "0:job_over 0, 1:job_over 0");
    return coordinator;
}

TEST(Latecomer, HearsHowAShortJobEnded) {
    CoordinatorHarness coordinator = over_without(3);
    EXPECT_EQ(coordinator.gone(1), "-") << "n2 was started, too, and is not here yet";
    coordinator.advance(seconds(1));
    coordinator.arrive(2);
    EXPECT_EQ(coordinator.say(2, coordinator.hello(2)), "2:job_over 0");
    EXPECT_EQ(coordinator.gone(2), "ended");
}

TEST(Latecomer, IsNotWaitedForLong) {
    CoordinatorHarness coordinator = over_without(3);
    const Instant end = coordinator.now();
    coordinator.gone(1);
    EXPECT_EQ(coordinator.time(), "ended");
    EXPECT_EQ(coordinator.now(), end + seconds(2));
}

TEST(Latecomer, IsNotExpectedWhereAllHaveComeOrNobodyAnnouncesThem) {
    EXPECT_EQ(over_without(2).gone(1), "ended");
    EXPECT_EQ(over_without(0).gone(1), "ended");
}

TEST(Latecomer, OfAnotherJobIsRefused) {
    CoordinatorHarness coordinator = over_without(3);
    wire::Hello other = coordinator.hello(2);
    other.terms.job_id_typed = true;
    other.terms.job_id = "another";
    coordinator.arrive(2);
    EXPECT_EQ(coordinator.say(2, other), "say, 2:refused, drop 2");
    EXPECT_EQ(coordinator.sent<wire::Refused>(2).job_id, "job");
}

// ---- a checkpoint before leaving --------------------------------------------------------------------------------

const SignalCame kPreempted{SIGTERM, true};

wire::StepOrder order(StepAction action, std::uint64_t step = 0) {
    return {{0, 1}, 4, action, step, {}};
}

TEST(Preemption, TheAgentWaitsForTheCheckpoint) {
    AgentHarness agent;
    agent.run();
    EXPECT_EQ(agent.text(kPreempted), "wish 25s, say");
    EXPECT_EQ(agent.hear(order(StepAction::kPropose, 7)), "order steps propose 7");
    EXPECT_EQ(agent.text(StepsHeard{{{0, 1}, 4, true, 5, true, false}}), "step report 4");
    EXPECT_EQ(agent.hear(order(StepAction::kAgree, 7)), "order steps agree 7");
    EXPECT_EQ(agent.text(WorkerPassedStep{0, 1}), "-");
    EXPECT_EQ(agent.text(WorkerPassedStep{0, 1}), "-") << "the same again";
    EXPECT_EQ(agent.text(WorkerPassedStep{1, 2}), "-") << "of another round";
    EXPECT_EQ(agent.text(WorkerPassedStep{1, 1}), "step report 0 passed");
    agent.advance(seconds(4));
    const Instant signalled = agent.now() - seconds(4);
    EXPECT_EQ(agent.hear(order(StepAction::kDone)), "leaving 15, say, TERM to 0+1");
    EXPECT_EQ(agent.time(), "look at 0");
    EXPECT_EQ(agent.time(), "say, KILL to 0+1");
    EXPECT_EQ(agent.now() - signalled, seconds(30)) << "the limit counts from the signal";
}

TEST(Preemption, EndsWithoutACheckpointInTime) {
    AgentHarness agent;
    agent.run();
    agent.step(kPreempted);
    EXPECT_EQ(agent.time(), "leaving 15, say, TERM to 0+1");
    EXPECT_EQ(agent.time(), "look at 0");
    EXPECT_EQ(agent.time(), "say, KILL to 0+1");
}

TEST(Preemption, WhateverEndsTheRoundLetsTheNodeLeave) {
    const std::vector<std::pair<AgentEvent, std::string>> ends = {
        {FromCoordinator{wire::Stop{{0, 1}, wire::StopReason::kFailure, "why"}}, "say, leaving 15, say, TERM to 0+1"},
        {SessionDown{"reset"}, "say, TERM to 0+1"},
        {SignalCame{SIGTERM}, "leaving 15, say, TERM to 0+1, KILL to 0+1"},
        {FromCoordinator{wire::JobOver{7, wire::ExitOrigin::kWorker, "why", {}, 0}}, "TERM to 0+1"},
        {WorkerJudged{0, {wire::VerdictKind::kExcludeNode, "ECC"}}, "leaving 15, say, TERM to 0+1"}};
    for (const auto& [event, effects] : ends) {
        AgentHarness agent;
        agent.run();
        agent.step(kPreempted);
        agent.advance(StopSignals::kOneRequest);
        EXPECT_EQ(agent.text(event), effects) << event.index();
        EXPECT_EQ(agent.hear(order(StepAction::kDone)), "-") << event.index();
    }
}

TEST(Preemption, OtherSignalsAndOtherWorkersDoNotWait) {
    AgentHarness interrupted;
    interrupted.run();
    EXPECT_EQ(interrupted.text(SignalCame{SIGINT, true}), "leaving 2, say, INT to 0+1");
    AgentHarness silent;
    silent.run();
    EXPECT_EQ(silent.text(SignalCame{SIGTERM, false}), "leaving 15, say, TERM to 0+1");
    AgentSettings hurried = agent_settings();
    hurried.shutdown_timeout = {};
    AgentHarness without_time(hurried);
    without_time.run();
    EXPECT_EQ(without_time.text(kPreempted), "leaving 15, say, KILL to 0+1");
}

TEST(Preemption, ANodeWithoutAllItsWorkersCannotAgree) {
    AgentHarness agent;
    agent.run();
    agent.step(AgentHarness::ended(0, 0));
    agent.step(StepsHeard{{{0, 1}, 4, true, 5, true, false}});
    EXPECT_FALSE(agent.last_message<wire::StepReport>().able) << "one has finished";
    AgentHarness stopping;
    stopping.stop();
    EXPECT_EQ(stopping.hear(order(StepAction::kAsk)), "step report 4");
    EXPECT_EQ(stopping.hear(order(StepAction::kAgree, 3)), "-");
}

AgentSettings ending_in(Duration time) {
    AgentSettings settings = agent_settings();
    settings.ends_at = Instant{} + time;
    settings.end_notice = seconds(120);
    return settings;
}

TEST(EndOfTime, IsAnnouncedByTheFirstNode) {
    AgentHarness agent(ending_in(seconds(500)));
    agent.wait();
    wire::Assignment first = AgentHarness::assignment(1);
    first.group_rank = 0;
    agent.hear(first);
    EXPECT_EQ(agent.time(), "wish 120s");
    EXPECT_EQ(agent.now(), Instant{} + seconds(380));
    EXPECT_FALSE(agent.next_deadline()) << "once";
    AgentHarness second(ending_in(seconds(500)));
    second.run();
    EXPECT_EQ(second.time(), "-");
}

TEST(EndOfTime, WaitsForARoundAndIsNoNewsToAShortJob) {
    AgentHarness between(ending_in(seconds(500)));
    between.wait_again();
    between.hear(wire::Notice{.message = {"restart 1 of 3"}, .cause = wire::Death{}});
    EXPECT_EQ(between.time(), "-");
    EXPECT_EQ(between.time(), "-");
    EXPECT_EQ(between.now(), Instant{} + seconds(385));
    AgentHarness brief(ending_in(seconds(100)));
    brief.run();
    EXPECT_FALSE(brief.next_deadline());
}

// ---- the coordinator's part -------------------------------------------------------------------------------------

class CheckpointOfAll : public ::testing::Test {
protected:
    std::string report(int peer, std::uint32_t number, std::uint64_t last, bool accepted = false) {
        return coordinator_.say(peer, wire::StepReport{{0, 1}, number, true, last, accepted, false});
    }
    std::string pass(int peer) {
        return coordinator_.say(peer, wire::StepReport{{0, 1}, 0, true, 0, false, true});
    }
    void agree() {
        report(0, 1, 7);
        report(1, 1, 8);
        report(0, 2, 8, true);
        report(1, 2, 8, true);
    }
    static CoordinatorSettings growing() {
        CoordinatorSettings settings = coordinator_settings();
        settings.terms.scale_up = ScaleUp::kAtCheckpoint;
        settings.terms.scale_up_deadline = seconds(1800);
        return settings;
    }

    CoordinatorHarness coordinator_{growing()};
};

TEST_F(CheckpointOfAll, BeforeANodeLeaves) {
    coordinator_.run();
    EXPECT_EQ(coordinator_.say(1, wire::CheckpointWish{{0, 1}, seconds(25)}), "0:steps ask, 1:steps ask");
    EXPECT_EQ(coordinator_.say(0, wire::CheckpointWish{{0, 1}, seconds(25)}), "-") << "one for both";
    EXPECT_EQ(report(0, 1, 7), "-");
    EXPECT_EQ(report(1, 1, 8), "0:steps propose 10, 1:steps propose 10");
    coordinator_.advance(seconds(1));
    report(0, 2, 8, true);
    EXPECT_EQ(report(1, 2, 8, true), "0:steps agree 10, 1:steps agree 10");
    EXPECT_EQ(coordinator_.sent<wire::StepOrder>(0).left, seconds(24));
    EXPECT_EQ(pass(0), "-");
    EXPECT_EQ(pass(1), "0:steps done, 1:steps done");
}

TEST_F(CheckpointOfAll, IsNotWaitedForWhereARankNeverAsks) {
    coordinator_.run();
    coordinator_.say(1, wire::CheckpointWish{{0, 1}, seconds(25)});
    EXPECT_EQ(coordinator_.say(0, wire::StepReport{{0, 1}, 1, false, 0, false, false}), "0:steps done, 1:steps done");
    EXPECT_EQ(coordinator_.say(1, wire::CheckpointWish{{0, 7}, seconds(25)}), "-") << "another round";
}

TEST_F(CheckpointOfAll, LetsTheJobGrow) {
    coordinator_.grow();
    agree();
    pass(0);
    EXPECT_EQ(pass(1), "0:steps done, 1:steps done");
    const Instant written = coordinator_.now();
    EXPECT_EQ(coordinator_.time(), "0:stop membership, 1:stop membership");
    EXPECT_EQ(coordinator_.now(), written);
}

TEST_F(CheckpointOfAll, AWorkersOwnWordIsEnough) {
    coordinator_.grow();
    agree();
    EXPECT_EQ(coordinator_.say(0, wire::CheckpointDone{{0, 1}}), "0:steps done, 1:steps done");
    EXPECT_EQ(coordinator_.time(), "0:stop membership, 1:stop membership");
}

TEST_F(CheckpointOfAll, WorkersThatDoNotAskYetAreAskedAgain) {
    coordinator_.grow();
    const Instant first = coordinator_.now();
    coordinator_.say(1, wire::StepReport{{0, 1}, 1, false, 0, false, false});
    EXPECT_EQ(coordinator_.time(), "0:steps ask, 1:steps ask");
    EXPECT_EQ(coordinator_.now() - first, seconds(10));
}

}  // namespace
}  // namespace ddl::core
