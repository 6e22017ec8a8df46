#include "core/rounds/fork_fault.hpp"

#include <csignal>

#include <gmock/gmock.h>

#include "restart_policy_harness.hpp"

namespace ddl::core {
namespace {

bool blames_forks(const std::vector<wire::Death>& deaths, Duration age = kShort, RoundWork work = {},
                  const JobSettings& rules = allow(1)) {
    work.forked_at = kStart;
    return may_be_fault_of_forks(deaths, work, rules, kStart + age);
}

TEST(ForkFault, IsAnEarlyFailureOfTheProgram) {
    EXPECT_TRUE(blames_forks({any()}));
    EXPECT_TRUE(blames_forks({death(wire::DeathKind::kSignalled, SIGSEGV)}, std::chrono::seconds(119)));
    EXPECT_FALSE(blames_forks({any()}, std::chrono::seconds(120)));
    EXPECT_FALSE(may_be_fault_of_forks({any()}, {}, allow(1), kStart));
}

TEST(ForkFault, IsNotWhatCameFromOutside) {
    EXPECT_FALSE(blames_forks({death(wire::DeathKind::kSignalled, SIGKILL)}));
    EXPECT_FALSE(blames_forks({death(wire::DeathKind::kOutOfMemory, SIGKILL)}));
    EXPECT_FALSE(blames_forks({any(), lost()}));
}

TEST(ForkFault, IsNotAFailureAfterTraining) {
    EXPECT_FALSE(blames_forks({any()}, kShort, {.last_step = 7}));
    EXPECT_FALSE(blames_forks({any()}, kShort, {.wrote_checkpoint = true}));
}

TEST(ForkFault, DatesAHangFromItsBeginning) {
    wire::Death hung = death(wire::DeathKind::kHung, SIGABRT);
    hung.hang_limit = kLong;
    EXPECT_TRUE(blames_forks({hung}, kLong + kShort));
    EXPECT_FALSE(blames_forks({hung}, 2 * kLong));
    JobSettings rules = allow(1);
    rules.hang_timeout = 2 * kLong;
    hung.rank = -1;
    EXPECT_TRUE(blames_forks({hung}, 2 * kLong, {}, rules));
}

TEST(ForkFault, YieldsToAnExitCodeThatEndsTheJobUnlessAForkHasDiffered) {
    JobSettings rules = allow(1);
    rules.no_restart_codes = {1};
    EXPECT_FALSE(blames_forks({any()}, kShort, {}, rules));
    EXPECT_TRUE(blames_forks({any()}, kLong, {.last_step = 7, .fork_differs = true}, rules));
}

TEST(ForkFault, CostsNoRestartEvenIfNoneIsLeft) {
    FailingJob job(allow(1));
    EXPECT_FALSE(job.fails(any()).over);
    job.policy.work().forked_at = job.now;
    EXPECT_FALSE(job.policy.would_end({any()}, kShort, job.now + kShort));
    EXPECT_FALSE(job.fails(any(), kShort).over);
    EXPECT_TRUE(job.policy.has_blamed_forks());
    EXPECT_EQ(job.policy.restart_count(), 1);
    job.policy.work() = {};
    EXPECT_TRUE(job.fails(any(), kShort).over);
    EXPECT_FALSE(job.policy.has_blamed_forks());
    EXPECT_TRUE(job.policy.has_ever_blamed_forks());
}

}  // namespace
}  // namespace ddl::core
