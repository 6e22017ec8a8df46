#include "core/agent/signal_policy.hpp"

#include <gtest/gtest.h>

#include "wire/starter_job.hpp"

namespace ddl::core {
namespace {

struct Signals : ::testing::Test {
    SignalPolicy::Decision next(SignalPolicy& policy, int signal, int seconds_later = 10) {
        return policy.decide(
            signal, [this] { return is_caught; }, now += std::chrono::seconds(seconds_later));
    }
    plan::LaunchPlan plan;
    Instant now;
    bool is_caught = false;
};

TEST_F(Signals, AnAlarmIsATermUnlessItWasTyped) {
    plan.supervision.forward_signals = {SIGPWR};
    SignalPolicy policy(plan);
    EXPECT_EQ(next(policy, SIGPWR).signal, SIGPWR);
    EXPECT_FALSE(policy.is_stopping());
    EXPECT_EQ(next(policy, SIGALRM).signal, SIGTERM);
    EXPECT_TRUE(policy.is_stopping());
}

TEST_F(Signals, UnderSlurmAnAlarmReachesAProgramThatHandlesIt) {
    plan.platform.is_slurm = true;
    SignalPolicy policy(plan);
    EXPECT_EQ(next(policy, SIGALRM).signal, SIGTERM);
    is_caught = true;
    EXPECT_EQ(next(policy, SIGALRM).signal, SIGALRM);
}

TEST_F(Signals, OnlyANewRequestIsImpatient) {
    SignalPolicy policy(plan);
    EXPECT_TRUE(next(policy, SIGTERM).is_impatient);
    EXPECT_FALSE(next(policy, SIGINT, 0).is_impatient);
    for (const int signal : {SIGHUP, SIGCHLD, SIGWINCH}) {
        EXPECT_FALSE(next(policy, signal).is_impatient) << signal;
    }
    EXPECT_TRUE(next(policy, SIGINT).is_impatient);
}

TEST_F(Signals, LsfsTermAfterItsInterruptOnlyReminds) {
    plan.platform.stop = plan::PlatformStop::kInterruptThenTerm;
    SignalPolicy policy(plan);
    EXPECT_FALSE(next(policy, SIGINT).is_for_catchers);
    const auto reminder = next(policy, SIGTERM);
    EXPECT_TRUE(reminder.is_for_catchers && !reminder.is_impatient);
    EXPECT_TRUE(next(policy, SIGTERM).is_impatient);
}

TEST_F(Signals, GridEnginesWarningIsATermUnlessAWorkerHandlesIt) {
    EXPECT_EQ(SignalPolicy(plan).signal_of_starter(wire::kWarningByte), SIGTERM);
    plan.platform.stop = plan::PlatformStop::kUsr2;
    SignalPolicy policy(plan);
    EXPECT_EQ(policy.signal_of_starter(wire::kWarningByte), SIGUSR2);
    const auto first = next(policy, SIGUSR2);
    EXPECT_TRUE(first.signal == SIGTERM && !first.warning.empty());
    EXPECT_EQ(next(policy, SIGUSR2).warning, "");
    is_caught = true;
    EXPECT_EQ(next(policy, SIGUSR2).signal, SIGUSR2);
}

}  // namespace
}  // namespace ddl::core
