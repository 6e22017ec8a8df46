// Workers that can stay when their round is broken: told to leave it, released, kept for the next, and killed if not.
#include <gmock/gmock.h>

#include "unit/core/agent_harness.hpp"

namespace ddl::core {
namespace {

using std::chrono::milliseconds;
using std::chrono::seconds;
using ::testing::HasSubstr;
using ::testing::IsEmpty;
using ::testing::Not;

// Local ranks 0 and 1 run round 1; `staying` have called with run_elastic.
class Staying : public AgentHarness {
public:
    explicit Staying(const std::vector<int>& staying, AgentSettings settings = agent_settings())
        : AgentHarness(std::move(settings)) {
        run();
        for (const int rank : staying) {
            step(WorkerRegistered{rank, true});
        }
    }
    std::string broken() {
        return hear(wire::Stop{{0, 1}, wire::StopReason::kFailure, "rank 3 died"});
    }
    std::string released(int rank, std::uint64_t generation = 1) {
        return text(WorkerReleased{rank, generation});
    }
};

TEST(StayingWorkers, AreToldAndTheOthersSignalled) {
    Staying agent({1});
    EXPECT_EQ(agent.broken(), "say, break 1, TERM to 0");
    EXPECT_EQ(agent.released(1), "-") << "the other one still runs";
    EXPECT_EQ(agent.text(AgentHarness::ended(0, 15, true)), "sweep TERM");
    agent.step(Swept{0, true, ""});
    EXPECT_EQ(agent.text(StorePrepared{40102}), "ready 1");
    EXPECT_EQ(agent.last_message<wire::Ready>().kept, std::vector<int>{1});
    EXPECT_EQ(agent.hear(AgentHarness::assignment(2)), "start 2 keep 1");
}

TEST(StayingWorkers, RunTheNextRoundLikeTheFirst) {
    Staying agent({0, 1});
    EXPECT_EQ(agent.broken(), "say, break 0+1");
    agent.released(0);
    EXPECT_EQ(agent.released(1), "sweep KILL");
    agent.step(Swept{0, true, ""});
    agent.step(StorePrepared{40102});
    EXPECT_EQ(agent.hear(AgentHarness::assignment(2)), "start 2 keep 0+1");
    EXPECT_EQ(agent.text(AgentHarness::ended(0, 1)), "failed 2") << "a failure of its own";
    EXPECT_EQ(agent.hear(wire::Stop{{0, 2}, wire::StopReason::kFailure, "why"}), "say, break 1") << "again";
    EXPECT_EQ(agent.released(1, 1), "-") << "a word about the round before";
    EXPECT_EQ(agent.released(1, 2), "sweep KILL");
}

// Rank 0 is replaced in round 2, and both stay in that round and in `last`.
wire::Ready ready_after_rank_0_was_replaced(std::uint32_t last) {
    Staying agent({1});
    agent.broken();
    agent.released(1);
    agent.step(AgentHarness::ended(0, 15, true));
    for (const std::uint32_t round : {2U, last}) {
        agent.step(Swept{0, true, ""});
        agent.step(StorePrepared{40102});
        agent.hear(AgentHarness::assignment(round));
        agent.step(WorkerStarted{0, 500});
        agent.step(WorkerRegistered{0, true});
        agent.hear(wire::Stop{{0, round}, wire::StopReason::kFailure, "why"});
        agent.released(0, round);
        agent.released(1, round);
    }
    agent.step(Swept{0, true, ""});
    agent.step(StorePrepared{40103});
    return agent.last_message<wire::Ready>();
}

TEST(StayingWorkers, AreOfferedOldestFirstUnlessTheyHaveMissedARound) {
    EXPECT_EQ(ready_after_rank_0_was_replaced(3).kept, (std::vector<int>{1, 0}));
    EXPECT_EQ(ready_after_rank_0_was_replaced(3).kept_rounds, 2);
    EXPECT_EQ(ready_after_rank_0_was_replaced(4).kept_rounds, 0);
}

TEST(StayingWorkers, AreKilledWithOneLineIfTheirStateIsInDoubt) {
    Staying agent({0, 1});
    agent.broken();
    EXPECT_EQ(agent.text(WorkerReleased{1, 1, "call check()"}), "say, KILL to 1");
    EXPECT_EQ(agent.text(WorkerReleased{0, 1, "call check()"}), "KILL to 0");
    agent.step(AgentHarness::ended(0, 9, true));
    agent.step(AgentHarness::ended(1, 9, true));
    agent.step(Swept{0, true, ""});
    EXPECT_EQ(agent.text(StorePrepared{40102}), "ready 1");
    EXPECT_THAT(agent.last_message<wire::Ready>().kept, IsEmpty());
    EXPECT_THAT(agent.last_message<wire::Ready>().deaths, IsEmpty());
}

TEST(StayingWorkers, AreKilledWhenTheyDoNotAnswerInTime) {
    Staying agent({0, 1});
    agent.broken();
    agent.released(0);
    EXPECT_EQ(agent.time(), "say, KILL to 1") << "0 is out already";
    EXPECT_THAT(agent.last<Say>().message.line(),
                HasSubstr("rank 3 after 2 s: the function of run_elastic has not left"));
    EXPECT_EQ(agent.text(AgentHarness::ended(1, 9, true)), "sweep KILL");
    agent.step(Swept{0, true, ""});
    agent.step(StorePrepared{40102});
    EXPECT_EQ(agent.last_message<wire::Ready>().kept, std::vector<int>{0});
}

TEST(StayingWorkers, AreNotKeptIfTheirAnswerCrossesTheKill) {
    Staying agent({0, 1});
    agent.broken();
    agent.released(0);
    EXPECT_EQ(agent.time(), "say, KILL to 1");
    EXPECT_EQ(agent.released(1), "-");
    EXPECT_EQ(agent.text(AgentHarness::ended(1, 9, true)), "sweep KILL");
    agent.step(Swept{0, true, ""});
    agent.step(StorePrepared{40102});
    EXPECT_EQ(agent.last_message<wire::Ready>().kept, std::vector<int>{0});
}

TEST(StayingWorkers, HaveAMomentEvenWithoutAGrace) {
    AgentSettings settings = agent_settings();
    settings.restart_grace = seconds(0);
    Staying agent({1}, settings);
    const Instant told = agent.now();
    EXPECT_EQ(agent.broken(), "say, break 1, KILL to 0");
    EXPECT_THAT(agent.time(), HasSubstr("+1"));
    EXPECT_EQ(agent.now() - told, seconds(1));
}

TEST(StayingWorkers, OneThatHungUpIsSignalledLikeTheRest) {
    Staying agent({0, 1});
    agent.step(WorkerRegistered{0, false});
    EXPECT_EQ(agent.broken(), "say, break 1, TERM to 0");
}

TEST(StayingWorkers, OneThatDiesInsteadIsNamedButNotBlamed) {
    Staying agent({0, 1});
    agent.broken();
    agent.released(0);
    WorkerEnded crash = AgentHarness::ended(1, 11, true);
    crash.signalled = true;
    EXPECT_EQ(agent.text(crash), "say, sweep TERM");
    EXPECT_EQ(agent.last<Say>().message.line(),
              "rank 3 was killed by SIGSEGV while it was leaving the broken round, so its process is not kept");
    agent.step(Swept{0, true, ""});
    agent.step(StorePrepared{40102});
    EXPECT_THAT(agent.last_message<wire::Ready>().deaths, IsEmpty());
}

TEST(StayingWorkers, OneThatDiesWhileItWaitsFailsTheNextRoundAtOnce) {
    Staying agent({0, 1});
    agent.broken();
    agent.released(0);
    agent.released(1);
    agent.step(Swept{0, true, ""});
    agent.step(StorePrepared{40102});
    agent.step(AgentHarness::ended(1, 9, true));
    EXPECT_EQ(agent.hear(AgentHarness::assignment(2)), "start 2 keep 0, failed 3")
        << "the coordinator has told everybody that rank 3 kept its state";
}

TEST(StayingWorkers, EndWithTheJobLikeAllOthers) {
    Staying agent({0, 1});
    EXPECT_EQ(agent.hear(wire::JobOver{7, wire::ExitOrigin::kWorker, "why", {}, 0}), "TERM to 0+1");
    Staying waiting({0, 1});
    waiting.broken();
    waiting.released(0);
    waiting.released(1);
    waiting.step(Swept{0, true, ""});
    waiting.step(StorePrepared{40102});
    EXPECT_EQ(waiting.hear(wire::JobOver{7, wire::ExitOrigin::kWorker, "why", {}, 0}), "TERM to 0+1")
        << "while they wait for their place";
    waiting.step(AgentHarness::ended(0, 15, true));
    EXPECT_EQ(waiting.text(AgentHarness::ended(1, 15, true)), "sweep TERM");
}

TEST(StayingWorkers, TheJobsEndFindsThemReleased) {
    Staying agent({0, 1});
    agent.broken();
    agent.released(0);
    EXPECT_EQ(agent.hear(wire::JobOver{7, wire::ExitOrigin::kWorker, "why", {}, 0}), "TERM to 0+1");
    agent.step(AgentHarness::ended(1, 15, true));
    EXPECT_EQ(agent.text(AgentHarness::ended(0, 15, true)), "sweep TERM");
}

TEST(StayingWorkers, OutliveTheirCoordinatorWithinTheirLease) {
    LeasedAgent agent;
    agent.run_with_lease();
    agent.step(WorkerRegistered{0, true});
    EXPECT_EQ(agent.text(SessionDown{"reset"}), "say, break 0, KILL to 1");
    agent.step(AgentHarness::ended(1, 9, true));
    agent.step(WorkerReleased{0, 1});
    agent.step(Swept{0, true, ""});
    agent.advance(seconds(10));
    EXPECT_THAT(agent.text(AgentTime{}), Not(HasSubstr("KILL"))) << "nothing runs in it that a lease would be for";
}

// The session is lost at once after a beat was answered; returns how long the workers may take to leave.
Duration time_to_leave(std::optional<Generation> awaited, Duration restart_grace = seconds(2)) {
    AgentSettings settings = LeasedAgent::settings();
    settings.restart_grace = restart_grace;
    LeasedAgent agent(settings);
    agent.run_with_lease();
    agent.step(WorkerRegistered{0, true});
    agent.step(WorkerRegistered{1, true});
    const Instant lost = agent.now();
    EXPECT_EQ(agent.text(SessionDown{"reset"}), "say, break 0+1");
    if (awaited) {
        agent.advance(milliseconds(100));
        EXPECT_EQ(agent.text(RoundAwaited{*awaited}), "-");
    }
    while (agent.time().find("KILL to 0+1") == std::string::npos && agent.now() < lost + seconds(60)) {
    }
    return agent.now() - lost;
}

TEST(StayingWorkers, HaveTheirGraceWhereTheNextCoordinatorWaitsForThem) {
    EXPECT_EQ(time_to_leave(std::nullopt), milliseconds(150)) << "the others may have begun without them";
    EXPECT_EQ(time_to_leave(Generation{0, 1}), milliseconds(2100));
    EXPECT_EQ(time_to_leave(Generation{0, 2}), milliseconds(150)) << "a round has begun without them";
    EXPECT_EQ(time_to_leave(Generation{0, 1}, seconds(0)), milliseconds(1100));
    EXPECT_EQ(time_to_leave(Generation{0, 1}, seconds(30)), seconds(4)) << "no longer than their lease";
}

TEST(StayingWorkers, HaveAMomentWhenThatCoordinatorIsLostToo) {
    LeasedAgent agent;
    agent.run_with_lease();
    agent.step(WorkerRegistered{0, true});
    agent.step(WorkerRegistered{1, true});
    agent.step(SessionDown{"reset"});
    agent.step(RoundAwaited{{0, 1}});
    agent.step(SessionUp{"10.0.0.2"});
    agent.advance(milliseconds(500));
    const Instant lost = agent.now();
    agent.step(SessionDown{"reset"});
    EXPECT_EQ(agent.time(), "say, KILL to 0+1");
    EXPECT_EQ(agent.now() - lost, milliseconds(150));
}

TEST(StayingWorkers, TellOfACheckpointInTheirRoundOnly) {
    Staying agent({0});
    EXPECT_EQ(agent.text(WorkerWroteCheckpoint{1}), "checkpoint");
    EXPECT_EQ(agent.text(WorkerWroteCheckpoint{2}), "-");
}

}  // namespace
}  // namespace ddl::core
