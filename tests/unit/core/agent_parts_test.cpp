// Each part of core::Agent by itself.

#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include "unit/core/agent_harness.hpp"

namespace ddl::core {
namespace {

using namespace std::chrono_literals;
using testing::ElementsAre;
using testing::HasSubstr;
using testing::Optional;

class AgentPart : public testing::Test {
protected:
    std::string effects() {
        return text_of(std::exchange(context.effects, {}));
    }
    template <class Message>
    Message sent() {
        return std::get<Message>(std::get<ToCoordinator>(context.effects.at(0)).message);
    }
    void start_round(const wire::Assignment& assignment = AgentHarness::assignment(1)) {
        round.begin(context, assignment, "job");
        round.workers().started(0, 100);
        round.workers().started(1, 101);
        context.effects.clear();
    }

    AgentContext context{LeasedAgent::settings()};
    LocalRound round;
};

struct CoordinatorSearchTest : AgentPart {
    CoordinatorSearch search;
};

TEST_F(CoordinatorSearchTest, KeepsItsLimitOverAttemptsAndNamesTheLastFailure) {
    search.begin(context);
    context.now += 599s;
    search.begin(context);
    search.attempt_failed("no route");
    EXPECT_EQ(search.on_time(context, false), std::nullopt);
    EXPECT_EQ(effects(), "say");
    context.now += 1s;
    EXPECT_EQ(search.on_time(context, false), "no coordinator at h0:29400 within 600 s: no route");
    EXPECT_EQ(search.next_deadline(), std::nullopt);
}

TEST_F(CoordinatorSearchTest, AMembersTimeDoesNotRunWhileNobodyCanBeElected) {
    search.become_member();
    search.begin(context);
    context.now += 1h;
    search.election_failed(context.now);
    EXPECT_EQ(search.on_time(context, false), std::nullopt);
    context.now += 60s;
    EXPECT_THAT(search.on_time(context, true), Optional(HasSubstr("within 60 s: connected, but no answer")));
}

struct OwnLeaseTest : AgentPart {
    bool granted_4s_after(Duration delay) {
        lease.start_beats(context);
        context.now += delay;
        lease.on_lease(context, {1, 4s}, false);
        return lease.begin_round(context, AgentHarness::assignment(1), false);
    }
    OwnLease lease;
};

TEST_F(OwnLeaseTest, CountsFromTheSendingOfTheBeatAndOutlastsTheSession) {
    ASSERT_TRUE(granted_4s_after(3s));
    EXPECT_EQ(effects(), "beat 1, beat 2");
    lease.stop_beats();
    EXPECT_EQ(lease.next_deadline(), Instant(4s));
    context.now += 1s;
    EXPECT_TRUE(lease.ran_out(context));
    EXPECT_FALSE(lease.ran_out(context));
}

TEST_F(OwnLeaseTest, BeginsNoRoundOnceItIsOver) {
    EXPECT_FALSE(granted_4s_after(4s));
}

TEST_F(OwnLeaseTest, ShrinksOnlyIfRevocable) {
    for (const bool revocable : {false, true}) {
        ASSERT_TRUE(granted_4s_after(0s));
        lease.on_lease(context, {2, 0s}, revocable);
        EXPECT_EQ(lease.ran_out(context), revocable);
    }
}

TEST_F(OwnLeaseTest, AnOldAnswerEndsNoSilence) {
    ASSERT_TRUE(granted_4s_after(0s));
    lease.on_lease(context, {1, 4s}, false);
    context.now += 4s;
    EXPECT_FALSE(lease.fell_silent(context));
    context.now += 1s;
    EXPECT_TRUE(lease.fell_silent(context));
}

using LocalStoreTest = AgentPart;

TEST_F(LocalStoreTest, IsLookedAtEverMoreSeldomWhileItServes) {
    LocalStore store;
    wire::Assignment assignment = AgentHarness::assignment(1);
    store.begin_round(assignment, context.now);
    EXPECT_EQ(store.next_deadline(), std::nullopt);
    assignment.serves_store = true;
    store.begin_round(assignment, context.now);
    for (const Duration at : {30s, 150s, 750s}) {
        context.now = Instant(at);
        EXPECT_EQ(store.next_deadline(), context.now);
        store.on_time(context, at < 750s);
    }
    EXPECT_EQ(effects(), "look at store, look at store");
    EXPECT_EQ(store.next_deadline(), std::nullopt);
}

using LocalRoundTest = AgentPart;

TEST_F(LocalRoundTest, TellsOfTheFirstAndTheLastSuccess) {
    start_round();
    round.on_worker_ended(context, AgentHarness::ended(1, 0));
    round.on_worker_ended(context, AgentHarness::ended(0, 0));
    EXPECT_EQ(effects(), "first_exit, finished");
    EXPECT_FALSE(round.runs());
    EXPECT_FALSE(round.clean());
    round.swept();
    EXPECT_TRUE(round.clean());
}

TEST_F(LocalRoundTest, KeepsDeathsAfterTheStopForItsReady) {
    start_round();
    round.on_worker_ended(context, AgentHarness::ended(1, 7));
    round.stop();
    context.now += 3s;
    round.on_worker_ended(context, AgentHarness::ended(0, 7));
    EXPECT_EQ(effects(), "failed 3");
    round.say_ready(context, 1, {});
    ASSERT_EQ(sent<wire::Ready>().deaths.size(), 2U);
    EXPECT_EQ(sent<wire::Ready>().deaths[0].age, 3s);
}

TEST_F(LocalRoundTest, FailsIfAPromisedWorkerHasDied) {
    start_round();
    round.stop();
    for (const int rank : {0, 1}) {
        round.workers().registered(rank, true);
        round.workers().released(rank);
    }
    round.say_ready(context, 1, {});
    EXPECT_THAT(sent<wire::Ready>().kept, ElementsAre(0, 1));
    round.on_worker_ended(context, AgentHarness::ended(0, 1));
    round.begin(context, AgentHarness::assignment(2), "job");
    EXPECT_EQ(effects(), "ready 1, start 2 keep 1, failed 2");
}

using LastCheckpointTest = AgentPart;

TEST_F(LastCheckpointTest, LeavesASixthOfTheTimeForEnding) {
    LastCheckpoint checkpoint(context);
    EXPECT_FALSE(checkpoint.ask(context, round, {SIGTERM, true}, 30s));
    start_round();
    EXPECT_FALSE(checkpoint.ask(context, round, {SIGINT, true}, 30s));
    EXPECT_FALSE(checkpoint.ask(context, round, {SIGTERM, false}, 30s));
    ASSERT_TRUE(checkpoint.ask(context, round, {SIGTERM, true}, 30s));
    EXPECT_EQ(sent<wire::CheckpointWish>().left, 25s);
    EXPECT_FALSE(checkpoint.on_time(context, round));
    context.now += 25s;
    EXPECT_TRUE(checkpoint.on_time(context, round));
    EXPECT_EQ(checkpoint.stop_waiting(context), 5s);
    EXPECT_EQ(checkpoint.stop_waiting(context), std::nullopt);
}

TEST_F(LastCheckpointTest, AnnouncesTheSchedulersEndOnceARoundRuns) {
    context.settings.ends_at = Instant(100s);
    context.settings.end_notice = 40s;
    LastCheckpoint checkpoint(context);
    context.now += 60s;
    EXPECT_FALSE(checkpoint.on_time(context, round));
    EXPECT_EQ(effects(), "-");
    start_round(wire::Assignment{});
    context.now = checkpoint.next_deadline().value();
    EXPECT_FALSE(checkpoint.on_time(context, round));
    EXPECT_EQ(sent<wire::CheckpointWish>().left, 35s);
}

struct WorkerEndingTest : AgentPart {
    WorkerEndingTest() {
        start_round();
    }
    const WorkerEnding::View view{context, round};
};

TEST_F(WorkerEndingTest, FamiliesHaveTheRestOfTheGrace) {
    WorkerEnding ending(view, {WorkerEnding::Next::kFinish, 2s});
    context.now += 1s;
    for (const int rank : {0, 1}) {
        round.on_worker_ended(context, AgentHarness::ended(rank, 0, true));
        ending.on_worker_gone(view);
    }
    context.now += 1s;
    EXPECT_EQ(ending.on_time(view), std::nullopt);
    EXPECT_EQ(effects(), "TERM to 0+1, sweep TERM, sweep KILL");
    ending.on_swept({}, context.now);
    EXPECT_FALSE(ending.done());
    ending.on_swept({}, context.now);
    EXPECT_TRUE(ending.done());
}

TEST_F(WorkerEndingTest, WorkersThatStayHaveTheGraceOnlyWhileTheNodeIsAwaited) {
    round.workers().registered(0, true);
    WorkerEnding ending(view, {WorkerEnding::Next::kReadyAgain, 2s});
    EXPECT_EQ(effects(), "break 0, TERM to 1");
    ending.seek_instead(view, true);
    EXPECT_EQ(ending.next_deadline(), Instant(kOrphanReleaseLimit));
    ending.restore_grace(context);
    EXPECT_EQ(ending.next_deadline(), Instant(2s));
    ending.finish_instead(view);
    EXPECT_EQ(effects(), "TERM to 0+1");
}

TEST_F(WorkerEndingTest, NamesWhoOutlivesSigkill) {
    context.settings.teardown_timeout = 600s;
    WorkerEnding ending(view, {WorkerEnding::Next::kFinish, 0s});
    context.now += 10s;
    EXPECT_EQ(ending.on_time(view), std::nullopt);
    EXPECT_EQ(effects(), "KILL to 0+1, look at 0");
    EXPECT_EQ(ending.on_worker_seen(view, {0, "state D"}), std::nullopt);
    context.now += context.settings.teardown_timeout - 10s;
    EXPECT_EQ(ending.on_time(view), std::nullopt);
    EXPECT_EQ(ending.on_worker_seen(view, {0, "state D"}), "rank 2 (pid 100, state D)");
}

}  // namespace
}  // namespace ddl::core
