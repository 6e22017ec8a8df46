#include <gtest/gtest.h>

#include "state/training/lifecycle.hpp"

namespace ddl::state {
namespace {

Lifecycle lifecycle_after(const Lifecycle::Resume& resume) {
    Lifecycle lifecycle;
    lifecycle.on_resumed(resume);
    return lifecycle;
}

TEST(TrainingLifecycle, WithoutAnAgentNothingIsLoadedOrTaken) {
    Lifecycle lifecycle;
    EXPECT_FALSE(lifecycle.start({}).loads);
    EXPECT_FALSE(lifecycle.wants_last_snapshot());
    lifecycle.on_finish();
    EXPECT_TRUE(lifecycle.is_finished());
}

TEST(TrainingLifecycle, ASnapshotIsLoadedAndCheckedUnlessTheCheckpointIsMoreThanAnIntervalAhead) {
    for (const int lead : {-1, 0, 1, 20, 21}) {
        Lifecycle lifecycle = lifecycle_after({.has_snapshot = true, .interval = 20});
        const Lifecycle::Start start = lifecycle.start({.checkpoint_lead = lead});
        EXPECT_EQ(start.loads, lead <= 20);
        EXPECT_EQ(start.is_checked, start.loads);
        EXPECT_EQ(lifecycle.is_resumed(), start.loads);
        EXPECT_EQ(start.prefers_checkpoint, !start.loads);
    }
}

TEST(TrainingLifecycle, OnlyAFreshStartInProcessTakesASnapshotFirst) {
    EXPECT_TRUE(lifecycle_after({.is_in_process = true}).start({}).takes_snapshot);
    EXPECT_FALSE(lifecycle_after({.has_snapshot = true, .is_in_process = true}).start({}).takes_snapshot);
    EXPECT_FALSE(lifecycle_after({}).start({}).takes_snapshot);
}

TEST(TrainingLifecycle, OnlyAnExplicitResumeAllowsNewState) {
    EXPECT_TRUE(lifecycle_after({.has_snapshot = true, .is_explicit = true}).start({}).allows_new_state);
    EXPECT_FALSE(lifecycle_after({.has_snapshot = true}).start({}).allows_new_state);
}

TEST(TrainingLifecycle, ALastSnapshotFinishesTheCallUntilItMakesAStep) {
    Lifecycle lifecycle = lifecycle_after({.has_snapshot = true});
    const Lifecycle::Start start = lifecycle.start({.is_last = true});
    EXPECT_TRUE(start.loads && start.is_finished);
    EXPECT_FALSE(start.is_checked);
    EXPECT_FALSE(lifecycle.wants_last_snapshot());
    EXPECT_TRUE(lifecycle.on_step());
    EXPECT_FALSE(lifecycle.on_step());
    EXPECT_TRUE(lifecycle.wants_last_snapshot());
    lifecycle.on_finish();
    EXPECT_FALSE(lifecycle.wants_last_snapshot());
}

TEST(TrainingLifecycle, AStopFollowsItsSnapshotOrTheDelay) {
    Lifecycle lifecycle = lifecycle_after({});
    lifecycle.delay_stop();
    EXPECT_FALSE(lifecycle.stops_after_snapshot(false));
    EXPECT_FALSE(lifecycle.stops_after_delay());
    EXPECT_TRUE(lifecycle.stops_after_snapshot(true));
    lifecycle.delay_stop();
    EXPECT_FALSE(lifecycle.stops_after_snapshot(true));
    EXPECT_TRUE(lifecycle.stops_after_delay());
    EXPECT_FALSE(lifecycle.stops_after_delay());
}

}  // namespace
}  // namespace ddl::state
