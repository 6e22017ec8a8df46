#include "core/agent/progress_judge.hpp"

#include <gmock/gmock.h>

#include <memory>
#include <vector>

namespace ddl::core {
namespace {

using namespace std::chrono_literals;
using ::testing::ElementsAre;
using ::testing::HasSubstr;

// One worker, looked at whenever the watch asks.
class Steps : public ::testing::Test {
protected:
    Steps() {
        restart();
    }
    void restart() {
        node_.counts.clear();
        node_.pages.clear();
        watch_.begin_round({}, now_);
    }
    [[nodiscard]] std::uint64_t page_time() const {
        return static_cast<std::uint64_t>(now_.time_since_epoch() / 1ms);
    }
    void write(int times, Duration every) {
        for (int i = 0; i < times; ++i) {
            wait(every);
            watch_.on_output(now_);
        }
    }
    void look() {
        node_.page_time = page_time();
        const ProgressNews news = watch_.look(node_, now_);
        ASSERT_GT(watch_.next_look(), now_);
        hung_.insert(hung_.end(), news.hung.begin(), news.hung.end());
        if (news.silent) {
            silences_.push_back(news.silent->lasted);
        }
        if (const std::optional<wire::StepPace>& pace = news.pace) {
            last_ = *pace;
            pauses_ += pace->is_paused ? 1 : 0;
        }
    }
    void wait(Duration time) {
        const Instant until = now_ + time;
        while (watch_.next_look() <= until) {
            now_ = watch_.next_look();
            look();
            ++looks_;
        }
        now_ = until;
    }
    wire::StepCount& worker() {
        if (node_.counts.try_emplace(7).second) {
            look();
        }
        return node_.counts.at(7);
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

    ProgressJudge watch_{0s};
    NodeProgress node_{.is_stopped = [this](int) {
        return is_stopped_;
    }};
    std::vector<Hung> hung_;
    std::vector<Duration> silences_;
    Instant now_{1h};
    bool is_stopped_ = false;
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
    steps(1, 2s);
    EXPECT_TRUE(last_.is_reporting && !last_.is_paused);
    node_.counts.clear();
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
    EXPECT_FALSE(watch_.is_past_first_steps());
}

TEST_F(Steps, TimeThatDdlaunchTakesIsNoPause) {
    steps(20, 100ms);
    watch_.set_paused(true, now_);
    wait(1min);
    watch_.set_paused(false, now_);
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
    EXPECT_EQ(looks_, 60) << "once a minute, for its output";
    restart();
    sections(2, 1s);
    wait(24h);
    EXPECT_LT(looks_, 25 * 60 + 1000);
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

TEST_F(Steps, AWorkerThatStaysBeginsWithItsFirstStepsAgain) {
    steps(20, 100ms);
    watch_.begin_round(node_.counts, now_);
    worker().numbered.reset();
    wait(9min);
    EXPECT_EQ(pauses_, 0);
}

TEST_F(Steps, ARankThatHasExitedHidesNoPause) {
    node_.counts[8] = {.asked = 1, .numbered = 0};
    steps(20, 100ms);
    node_.counts.erase(7);
    wait(7s);
    EXPECT_TRUE(last_.is_reporting && last_.is_paused);
}

class Sections : public Steps {
protected:
    // Begins a round, and much later these sections. By then, looks for steps are over a minute apart.
    void enter(std::vector<wire::OpenSection> open, std::uint64_t shortest_limit = 0) {
        restart();
        hung_.clear();
        wait(2h);
        for (wire::OpenSection& section : open) {
            section.since += page_time();
        }
        node_.counts[7] = {};
        node_.pages = {{0, 7, {std::move(open), shortest_limit}}};
        look();
    }
    std::string fate_of(std::vector<wire::OpenSection> open) {
        enter(std::move(open));
        wait(15min);
        EXPECT_LE(hung_.size(), 1U);
        return hung_.empty() ? "" : hung_[0].what;
    }
    static wire::OpenSection limited(std::string name, std::uint64_t limit, std::uint64_t since = 0) {
        return {std::move(name), since, limit, false, {}, 42};
    }
    static wire::OpenSection learning(std::size_t count, std::uint32_t each) {
        return {"step", 0, 0, true, std::vector<std::uint32_t>(count, each)};
    }
};

TEST_F(Sections, AreLookedAtWhenALimitCouldBeMissed) {
    enter({limited("step", 10'000)}, 10'000);
    EXPECT_EQ(watch_.next_look(), now_ + 10s);
    wait(5s);
    look();
    EXPECT_TRUE(hung_.empty());
    EXPECT_EQ(watch_.next_look(), now_ + 5s);
    enter({}, 10'000);
    EXPECT_EQ(watch_.next_look(), now_ + 10s) << "one may begin at any time";
    enter({});
    EXPECT_EQ(watch_.next_look(), now_ + 60s);
}

TEST_F(Sections, AreNamedWithTheirLimitAndThread) {
    enter({limited("step", 10'000)});
    node_.page_time += 12'000;
    const ProgressNews news = watch_.look(node_, now_ + 12s);
    EXPECT_EQ(news.hung.at(0).what, "in section 'step' for 12.0 s, limit 10 s");
    EXPECT_EQ(news.hung.at(0).ago, 2s);
    EXPECT_EQ(news.hung_threads.at(7), 42);
    EXPECT_EQ(fate_of({limited("", 2'500)}), "without a heartbeat for 2.9 s, limit 2.5 s");
}

TEST_F(Sections, AWorkerThatMayOnlyWaitIsBlamedLater) {
    for (const bool stopped : {false, true}) {
        is_stopped_ = stopped;
        fate_of({limited("step", 10'000)});
        EXPECT_EQ(hung_.at(0).ago, stopped ? 0ms : 400ms);
        EXPECT_EQ(hung_.at(0).stopped, stopped);
    }
}

TEST_F(Sections, TheInnermostTellsMost) {
    EXPECT_THAT(fate_of({limited("epoch", 5'000), limited("load", 5'000)}), HasSubstr("'load'"));
    EXPECT_THAT(fate_of({limited("epoch", 5'000), limited("load", 0)}), HasSubstr("'epoch'"));
}

TEST_F(Sections, CountAnewAfterARestartAPauseOrASuspension) {
    EXPECT_EQ(fate_of({limited("step", 10'000, 900'000)}), "") << "a time to come is a lie";
    enter({limited("step", 10'000)});
    wait(9s);
    watch_.begin_round(node_.counts, now_);
    wait(9s);
    watch_.set_paused(true, now_);
    wait(1min);
    watch_.set_paused(false, now_);
    wait(9s);
    now_ += 1min;
    look();
    wait(10s);
    EXPECT_TRUE(hung_.empty());
    wait(1s);
    EXPECT_EQ(hung_.size(), 1U);
}

TEST_F(Sections, LearnFromTwentyOnwards) {
    EXPECT_EQ(fate_of({learning(19, 6'000)}), "");
    wire::OpenSection section = learning(20, 6'000);
    EXPECT_EQ(fate_of({section}), "in section 'step' for 18.4 s, learned limit 18 s");
    section.learns = false;
    EXPECT_EQ(fate_of({section}), "");
    EXPECT_THAT(fate_of({learning(20, 5)}), HasSubstr("limit 10 s"));
}

TEST_F(Sections, OneSlowOneOfAHundredTeachesNothing) {
    wire::OpenSection section = learning(200, 5'000);
    section.times[17] = section.times[117] = 600'000;
    EXPECT_THAT(fate_of({section}), HasSubstr("limit 15 s"));
    section.times[50] = 600'000;
    EXPECT_EQ(fate_of({section}), "");
}

class OutputTimeout : public Steps {
protected:
    OutputTimeout() {
        watch_ = ProgressJudge(50s);
        restart();
    }
};

TEST_F(OutputTimeout, IsToldAfterTheLimitAndThenAgainAndAgain) {
    write(1, 20s);
    wait(55s);
    EXPECT_THAT(silences_, ElementsAre(50s, 55s));
    EXPECT_EQ(looks_, 3);
}

TEST_F(OutputTimeout, CountsFromTheBeginOfTheRoundWhateverTheSteps) {
    watch_.on_output(now_ - 30s);
    steps(59, 1s);
    EXPECT_THAT(silences_, ElementsAre(50s, 55s));
}

TEST_F(OutputTimeout, CountsNeitherAPauseNorASuspension) {
    watch_.set_paused(true, now_);
    wait(60s);
    watch_.set_paused(false, now_);
    wait(50s);
    EXPECT_THAT(silences_, ElementsAre(50s));
    now_ += 90s;
    look();
    EXPECT_EQ(silences_.size(), 1U);
}

}  // namespace
}  // namespace ddl::core
