#include "core/rounds/fork_fault.hpp"

#include <csignal>
#include <string>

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

// The first round trains and fails with `first`. The second round has forks, and fails at once with `second`.
bool blames_forks_after(const wire::Death& first, const wire::Death& second, int restarts = 5, bool has_spare = true,
                        bool fork_differs = false) {
    JobSettings rules = allow(restarts);
    rules.node_failure_limit = 2;
    FailingJob job(rules);
    job.policy.set_node_replaceable(has_spare);
    job.policy.work() = {.last_step = 7};
    EXPECT_FALSE(job.fails(first).over);
    job.policy.work() = {.forked_at = job.now, .fork_differs = fork_differs};
    EXPECT_FALSE(job.fails(second, kShort).over);
    return job.policy.has_blamed_forks();
}

wire::Death raised(const std::string& error) {
    wire::Death result = death(wire::DeathKind::kExited, 1);
    result.stderr_tail = {"Traceback (most recent call last):", "  File \"train.py\", line 9, in <module>", error};
    return result;
}

TEST(ForkFault, IsNotTheRepeatedErrorOfANodeThatCanBeReplaced) {
    const wire::Death no_data = raised("FileNotFoundError: no data");
    EXPECT_FALSE(blames_forks_after(no_data, no_data));

    wire::Death elsewhere = no_data;
    elsewhere.node = "n2";
    EXPECT_TRUE(blames_forks_after(no_data, elsewhere));
    EXPECT_TRUE(blames_forks_after(no_data, raised("RuntimeError: cannot initialise")));
    EXPECT_TRUE(blames_forks_after(any(), any()));  // Without a message, the two failures may have different causes.
    EXPECT_TRUE(blames_forks_after(no_data, no_data, /*restarts=*/1));
    EXPECT_TRUE(blames_forks_after(no_data, no_data, 5, /*has_spare=*/false));
    EXPECT_TRUE(blames_forks_after(no_data, no_data, 5, true, /*fork_differs=*/true));
}

}  // namespace
}  // namespace ddl::core
