// Budgets per time, what a takeover keeps of them, and back-off.
#include <vector>

#include <gmock/gmock.h>

#include "core/rounds/restart_policy.hpp"
#include "restart_policy_harness.hpp"

namespace ddl::core {
namespace {

using std::chrono::hours;
using std::chrono::milliseconds;
using std::chrono::minutes;
using std::chrono::seconds;
using ::testing::ElementsAre;
using ::testing::IsEmpty;

// ---- budget per time --------------------------------------------------------------------------------------------

JobSettings within(int restarts, Duration window) {
    JobSettings rules = allow(restarts);
    rules.restart_window = window;
    return rules;
}

TEST(Window, ForgetsOldRestarts) {
    FailingJob job(within(2, hours(1)));
    EXPECT_EQ(job.fails(any(), minutes(20)).text, "restart 1 of 2 allowed per 1 h");
    EXPECT_EQ(job.fails(any(), minutes(20)).text, "restart 2 of 2 allowed per 1 h");
    EXPECT_EQ(job.fails(any(), minutes(41)).text, "restart 2 of 2 allowed per 1 h");
    EXPECT_EQ(job.policy.restart_count(), 3);
    const auto over = job.fails(any(), minutes(5)).over;
    ASSERT_TRUE(over);
    EXPECT_EQ(over->exit_code, 1);
    EXPECT_EQ(over->restart_count, 3);
    EXPECT_EQ(over->why, "rank 3 on n1 (pid 411) exited with code 1; --max-restarts is used up (2 of 2) within 1 h");
}

TEST(Window, CountsARestartExactlyAsOldAsItself) {
    FailingJob job(within(1, minutes(10)));
    EXPECT_FALSE(job.fails(any()).over);
    EXPECT_TRUE(FailingJob(job).fails(any(), minutes(10)).over);
    EXPECT_FALSE(FailingJob(job).fails(any(), minutes(10) + milliseconds(1)).over);
}

TEST(Window, IsNamedInTheUnitItFits) {
    EXPECT_EQ(FailingJob(within(2, hours(24))).fails(any()).text, "restart 1 of 2 allowed per 24 h");
    EXPECT_EQ(FailingJob(within(2, minutes(90))).fails(any()).text, "restart 1 of 2 allowed per 90 min");
    EXPECT_EQ(FailingJob(within(2, seconds(90))).fails(any()).text, "restart 1 of 2 allowed per 90 s");
    EXPECT_EQ(FailingJob(within(2, milliseconds(1500))).fails(any()).text, "restart 1 of 2 allowed per 1.5 s");
}

TEST(Window, TellsTheAgesOfWhatStillCounts) {
    FailingJob job(within(5, hours(1)));
    EXPECT_THAT(job.policy.ages(job.now), IsEmpty());
    (void)job.fails(any(), minutes(1));
    (void)job.fails(any(), minutes(2));
    EXPECT_THAT(job.policy.ages(job.now), ElementsAre(Duration::zero(), minutes(2)));
    EXPECT_THAT(job.policy.ages(job.now + minutes(59)), ElementsAre(minutes(59)));
    EXPECT_THAT(job.policy.ages(job.now + hours(2)), IsEmpty());
}

TEST(Window, OfTheWholeJobNeedsNoAges) {
    FailingJob job(allow(5));
    (void)job.fails(any());
    EXPECT_THAT(job.policy.ages(job.now), IsEmpty());
}

TEST(Window, KeepsNoMoreAgesThanAMessageHolds) {
    FailingJob job(within(1000, hours(1)));
    for (int i = 0; i < 150; ++i) {
        (void)job.fails(any(), seconds(6));
    }
    EXPECT_EQ(job.policy.ages(job.now).size(), wire::kMaxRestartAges);
}

// ---- after a takeover -------------------------------------------------------------------------------------------

TEST(Adopt, TakesTheLargerCount) {
    RestartPolicy policy(allow(3));
    policy.adopt(2, {}, kStart);
    policy.adopt(1, {}, kStart);
    EXPECT_EQ(policy.restart_count(), 2);
    EXPECT_EQ(policy.judge({any()}, kLong, kStart).text, "restart 3 of 3");
    EXPECT_TRUE(policy.judge({any()}, kLong, kStart).over);
}

TEST(Adopt, JoinsWhatEachAgentKnows) {
    RestartPolicy policy(within(4, hours(1)));
    policy.adopt(2, {minutes(30), minutes(10)}, kStart);
    EXPECT_THAT(policy.ages(kStart), ElementsAre(minutes(10), minutes(30)));
    policy.adopt(3, {minutes(2), minutes(11), minutes(31)}, kStart);
    EXPECT_THAT(policy.ages(kStart), ElementsAre(minutes(2), minutes(11), minutes(31)));
    policy.adopt(1, {minutes(1)}, kStart);
    EXPECT_THAT(policy.ages(kStart), ElementsAre(minutes(1), minutes(11), minutes(31)));
    policy.adopt(0, {}, kStart);
    EXPECT_THAT(policy.ages(kStart), ElementsAre(minutes(1), minutes(11), minutes(31)));
    EXPECT_EQ(policy.restart_count(), 3);
}

TEST(Adopt, CountsForTheBudgetOfTheWindow) {
    RestartPolicy policy(within(2, hours(1)));
    policy.adopt(7, {minutes(10), minutes(50), minutes(70)}, kStart);
    EXPECT_TRUE(policy.judge({any()}, kLong, kStart).over);
    EXPECT_EQ(policy.judge({any()}, kLong, kStart + minutes(11)).text, "restart 2 of 2 allowed per 1 h");
    EXPECT_EQ(policy.restart_count(), 8);
}

// ---- back-off ---------------------------------------------------------------------------------------------------

TEST(Backoff, DoublesUpToAMinute) {
    JobSettings rules = allow(99);
    rules.restart_backoff = seconds(4);
    FailingJob job(rules);
    std::vector<long> delays;
    for (int i = 0; i < 8; ++i) {
        delays.push_back(job.fails(any()).delay / seconds(1));
    }
    EXPECT_THAT(delays, ElementsAre(0, 4, 8, 16, 32, 60, 60, 60));
}

JobSettings by_default(int max_restarts) {
    JobSettings rules = allow(max_restarts);
    rules.crash_loop_window = {};
    rules.auto_backoff = true;
    return rules;
}

wire::Death outage(int port, Duration head_start = {}) {
    wire::Death refused = death(wire::DeathKind::kExited, 1, "OSError: no answer at port " + std::to_string(port));
    refused.head_start = head_start;
    return refused;
}

TEST(Backoff, ByDefaultRoundsWithTheSameErrorBeginEverFurtherApart) {
    for (const auto& [head_start, unit] : {std::pair(seconds(0), 1), std::pair(seconds(4), 5)}) {
        FailingJob job(by_default(10));
        EXPECT_EQ(job.fails(outage(1, head_start), kShort).delay, Duration::zero());
        for (const int units : {1, 2, 4, 8, 8}) {
            EXPECT_EQ(job.fails(outage(units, head_start), kShort).delay, seconds(unit * units) - kShort);
        }
        EXPECT_EQ(job.fails(outage(1, head_start), seconds(8 * unit)).delay, Duration::zero());
        EXPECT_EQ(job.fails(outage(1, head_start), kShort).delay, seconds(unit) - kShort) << "it begins anew";
    }
}

TEST(Backoff, ByDefaultACrashLoopEndsOnlyAfterPlainRestartsWouldHave) {
    const auto failures_until_the_end = [](int max_restarts, Duration round_time) {
        JobSettings rules = allow(max_restarts);
        rules.auto_backoff = true;
        FailingJob job(rules);
        for (int failures = 1;; ++failures) {
            if (const auto over = job.fails(outage(1), round_time).over) {
                return std::pair(failures, over->exit_code);
            }
        }
    };
    EXPECT_EQ(failures_until_the_end(3, kShort), std::pair(4, 1));
    EXPECT_EQ(failures_until_the_end(5, kShort), std::pair(5, kExitDontRetry)) << "after 7 s";
    EXPECT_EQ(failures_until_the_end(5, seconds(3)), std::pair(6, 1));
    EXPECT_EQ(failures_until_the_end(10, kShort), std::pair(6, kExitDontRetry)) << "after 15 s";
    EXPECT_EQ(failures_until_the_end(100, kShort), std::pair(101, 1));
}

TEST(Backoff, ByDefaultAJobWithManyRestartsPausesLess) {
    FailingJob job(by_default(100));
    for (const int pause : {0, 100, 200, 400, 800, 800}) {
        EXPECT_EQ(job.fails(outage(1), Duration::zero()).delay, milliseconds(pause));
    }
}

TEST(Backoff, ByDefaultOtherFaultsKillsAndProgressRestartAtOnce) {
    FailingJob job(by_default(20));
    const wire::Death killed = death(wire::DeathKind::kSignalled, SIGKILL);
    for (const wire::Death& fault : {outage(1), any(), outage(1), killed, killed, lost(), lost()}) {
        EXPECT_EQ(job.fails(fault, kShort).delay, Duration::zero());
    }
    for (const int step : {10, 20, 30}) {
        job.policy.work().last_step = step;
        EXPECT_EQ(job.fails(outage(1), kShort).delay, Duration::zero());
    }
    EXPECT_GT(job.fails(outage(1), kShort).delay, Duration::zero());
}

std::vector<long> pauses_with_a_spare(JobSettings rules, const std::vector<std::string>& nodes) {
    rules.node_failure_limit = 3;
    FailingJob job(rules);
    job.policy.set_node_replaceable(true);
    std::vector<long> pauses;
    for (const std::string& node : nodes) {
        wire::Death death = outage(1);
        death.node = node;
        pauses.push_back(job.fails(death, Duration::zero()).delay / seconds(1));
    }
    return pauses;
}

TEST(Backoff, ByDefaultASickNodeIsReplacedWithoutPauses) {
    EXPECT_THAT(pauses_with_a_spare(by_default(10), {"n1", "n1", "n1"}), ElementsAre(0, 0, 0));
}

TEST(Backoff, ByDefaultThePausesAreMadeUpIfAnotherNodeIsNoCure) {
    EXPECT_THAT(pauses_with_a_spare(by_default(4), {"n1", "n1", "n1", "n2"}), ElementsAre(0, 0, 0, 1 + 2 + 4));
    EXPECT_THAT(pauses_with_a_spare(by_default(10), {"n1", "n1", "n1", "n1", "n1"}), ElementsAre(0, 0, 0, 7, 8))
        << "the spare was not used";
    EXPECT_THAT(pauses_with_a_spare(by_default(3), {"n1", "n1", "n1"}), ElementsAre(0, 1, 2))
        << "no restart would be left for that";
}

TEST(Backoff, ByDefaultDeferredPausesDoNotCountTowardsACrashLoop) {
    JobSettings rules = allow(7);
    rules.auto_backoff = true;
    rules.node_failure_limit = 5;
    FailingJob job(rules);
    job.policy.set_node_replaceable(true);
    for (int failure = 1; failure <= 5; ++failure) {
        ASSERT_FALSE(job.fails(outage(1), kShort).over);
    }
    EXPECT_GT(job.fails(outage(1), kShort).delay, seconds(15));
    EXPECT_TRUE(job.fails(outage(1), kShort).over);
}

TEST(Backoff, IsSaid) {
    JobSettings rules = allow(3);
    rules.restart_backoff = milliseconds(2500);
    FailingJob job(rules);
    EXPECT_EQ(job.fails(any()).text, "restart 1 of 3");
    EXPECT_EQ(job.fails(any()).text, "restart 2 of 3, in 2.5 s (--restart-backoff)");
}

TEST(Backoff, LongerThanAMinuteStaysAsItIs) {
    JobSettings rules = allow(9);
    rules.restart_backoff = minutes(3);
    FailingJob job(rules);
    (void)job.fails(any());
    EXPECT_EQ(job.fails(any()).delay, minutes(3));
    EXPECT_EQ(job.fails(any()).delay, minutes(3));
}

TEST(Backoff, BeginsAnewAfterASteadyRound) {
    JobSettings rules = allow(99);
    rules.restart_backoff = seconds(4);
    FailingJob job(rules);
    (void)job.fails(any());
    EXPECT_EQ(job.fails(any(), minutes(10)).delay, seconds(4));
    EXPECT_EQ(job.fails(any(), minutes(10) + milliseconds(1)).delay, Duration::zero());
    EXPECT_EQ(job.fails(any()).delay, seconds(4));
}

TEST(Backoff, LeavesLostNodesOut) {
    JobSettings rules = allow(99);
    rules.restart_backoff = seconds(4);
    FailingJob job(rules);
    (void)job.fails(any());
    EXPECT_EQ(job.fails(lost()).delay, Duration::zero());
    EXPECT_EQ(job.fails(any()).delay, seconds(4));
}

}  // namespace
}  // namespace ddl::core
