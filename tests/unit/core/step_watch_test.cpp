#include "core/agent/step_watch.hpp"

#include <gtest/gtest.h>

#include <memory>
#include <vector>

namespace ddl::core {
namespace {

using namespace std::chrono_literals;

// One worker, looked at whenever the watch asks.
class Steps : public ::testing::Test {
protected:
    Steps() {
        restart();
    }
    void restart() {
        counts_.clear();
        watch_.begin_round({}, now_);
    }
    void look() {
        if (const std::optional<wire::StepPace> pace = watch_.look(counts_, suspended_, now_)) {
            last_ = *pace;
            pauses_ += pace->is_paused ? 1 : 0;
        }
    }
    void wait(Duration time) {
        const Instant until = now_ + time;
        while (watch_.next_look().value_or(Instant::max()) <= until) {
            now_ = watch_.next_look().value_or(until);
            look();
            ++looks_;
        }
        now_ = until;
    }
    wire::StepCount& worker() {
        if (counts_.try_emplace(7).second) {
            look();
        }
        return counts_.at(7);
    }
    void steps(int count, Duration each, std::uint64_t stride = 1) {
        for (int i = 0; i < count; ++i) {
            wire::StepCount& one = worker();
            one.asked += stride;
            one.numbered = one.numbered ? *one.numbered + stride : 0;
            wait(each);
        }
    }
    void sections(int count, Duration each) {
        for (int i = 0; i < count; ++i) {
            worker().repeats = worker().begun++;
            wait(each);
        }
    }

    StepWatch watch_;
    StepCounts counts_;
    Instant now_{1h};
    bool suspended_ = false;
    wire::StepPace last_;
    int pauses_ = 0;
    int looks_ = 0;
};

TEST_F(Steps, APauseIsToldOnceAndSoIsItsEnd) {
    steps(20, 100ms);
    EXPECT_TRUE(last_.is_reporting);
    wait(4s);
    EXPECT_EQ(pauses_, 0);
    wait(1h);
    EXPECT_EQ(pauses_, 1);
    EXPECT_EQ(last_.step, 19);
    steps(1, 2s);
    EXPECT_TRUE(last_.is_reporting && !last_.is_paused);
    counts_.clear();
    wait(2s);
    EXPECT_FALSE(last_.is_reporting);
}

TEST_F(Steps, ARecurringEvaluationIsToldOnceInAJob) {
    for (int round = 0; round < 2; ++round, restart()) {
        for (int i = 0; i < 3; ++i) {
            sections(50, 1s);
            wait(2min + i * 30s);
        }
    }
    EXPECT_EQ(pauses_, 1);
}

TEST_F(Steps, CompilingIsNeitherAPauseNorAPrecedent) {
    steps(2, 8min);
    steps(20, 100ms);
    EXPECT_EQ(pauses_, 0);
    wait(7s);
    EXPECT_EQ(pauses_, 1);
}

TEST_F(Steps, AHangThatEndedInAnErrorIsNoPrecedent) {
    sections(20, 100ms);
    wait(30min);
    sections(1, 2s);  // an emergency save
    restart();
    sections(20, 100ms);
    wait(7s);
    EXPECT_EQ(pauses_, 2);
}

TEST_F(Steps, SlowAndSparseReportsAreNoPauses) {
    steps(20, 4min, 100);
    EXPECT_EQ(pauses_, 0);
    wait(9min);
    EXPECT_EQ(pauses_, 1);
}

TEST_F(Steps, ARestartThatNeverReachesAStepIsAPauseWithRoom) {
    steps(20, 100ms);
    restart();
    wait(9min);
    EXPECT_EQ(pauses_, 0);
    wait(2min);
    EXPECT_TRUE(last_.is_reporting && last_.is_paused);
    EXPECT_EQ(last_.allowed, 30min);
}

TEST_F(Steps, TimeThatDdlaunchTakesIsNoPause) {
    steps(20, 100ms);
    suspended_ = true;
    wait(1min);
    suspended_ = false;
    worker().is_told_to_save = true;
    wait(1min);
    worker().is_told_to_save = false;
    now_ += 1h;  // the agent was stopped
    look();
    EXPECT_EQ(pauses_, 0);
}

TEST_F(Steps, WhatFollowsATrainingIsNoPauseButTheNextTrainingIsWatched) {
    steps(20, 100ms);
    worker().has_finished = true;
    wait(1h);
    EXPECT_FALSE(last_.is_reporting);
    worker().has_finished = false;
    steps(20, 100ms);
    EXPECT_TRUE(last_.is_reporting && !last_.is_paused);
    EXPECT_EQ(pauses_, 0);
}

TEST(StepCount, ATrainingIsFinishedUntilTheNextStep) {
    const auto page = std::make_unique<wire::ProgressPage>();
    EXPECT_FALSE(wire::read_step_count(*page).has_finished);
    page->snapshot.finished = page->steps.asked = 8;
    EXPECT_TRUE(wire::read_step_count(*page).has_finished);
    page->steps.asked = 1;
    EXPECT_FALSE(wire::read_step_count(*page).has_finished);
}

TEST_F(Steps, AProgramWithoutStepsIsHardlyLookedAtAndNeverPauses) {
    wait(1h);
    EXPECT_EQ(looks_, 0);
    restart();
    sections(2, 1s);
    wait(24h);
    EXPECT_LT(looks_, 1000);
    EXPECT_EQ(last_, wire::StepPace());
    EXPECT_EQ(watch_.overdue(now_), std::nullopt);
}

TEST_F(Steps, TellWhenTheyBeganAndHowLateTheNextIs) {
    wait(60s);
    steps(100, 200ms);
    EXPECT_NEAR(ddl::seconds(watch_.start_time().value_or(0s)), 60, 1.5);
    wait(4s);
    EXPECT_NEAR(ddl::seconds(watch_.overdue(now_).value_or(0s)), 3.5, 0.5);
}

TEST(StepCount, LeavingASectionIsNoProgress) {
    const auto page = std::make_unique<wire::ProgressPage>();
    page->sections[1].limit = 9000;
    page->open[1] = wire::open_section(1, 5);
    const wire::StepCount inside = wire::read_step_count(*page);
    EXPECT_EQ(inside.begun, 1U);
    EXPECT_EQ(inside.section_limit, 9000U);
    page->sections[1].count = 1;
    page->open[1] = 0;
    EXPECT_EQ(wire::read_step_count(*page).begun, 1U);
}

}  // namespace
}  // namespace ddl::core
