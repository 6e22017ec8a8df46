// When the coordinator examines a job, warns of a hang, and ends the round. The nodes' answers are scripted.
#include <gmock/gmock.h>

#include <algorithm>

#include "unit/core/coordinator_harness.hpp"

namespace ddl::core {
namespace {

using namespace std::chrono_literals;
using ::testing::ElementsAre;
using ::testing::HasSubstr;
using ::testing::IsEmpty;
using ::testing::StartsWith;

// n0 and n1 run. Rank 1 works until `work_ends_`, and from then on the job is in the state `idle_state_`.
class HangAlarmTest : public ::testing::Test {
protected:
    void start(bool is_automatic, Duration hang_timeout = {}) {
        CoordinatorSettings settings = coordinator_settings();
        settings.terms.auto_hang_timeout = is_automatic;
        settings.terms.hang_timeout = hang_timeout;
        job_ = CoordinatorHarness(settings);
        job_.run();
    }
    std::string tell(int peer, wire::StepPace pace) {
        return job_.say(peer, wire::RoundProgress{.generation = {0, round_}, .pace = pace});
    }
    void train() {
        tell(0, {.is_reporting = true});
        tell(1, {.is_reporting = true});
        job_.advance(100s);
    }
    void begin(JobWork state, Duration works_for) {
        began_ = job_.now();
        idle_state_ = state;
        work_ends_ = began_ + works_for;
        witness_speaks_at_ = work_ends_ + kHungAfter;
        said_at_.clear();
        inspected_at_.clear();
    }
    void pause_steps(wire::StepPace pace = {}) {
        pace.is_reporting = pace.is_paused = true;
        tell(0, pace);
        tell(1, pace);
    }
    [[nodiscard]] int seconds_since_begin() const {
        return static_cast<int>((job_.now() - began_) / 1s);
    }
    // Returns whether the verdict has ended the round.
    bool answer(bool was_inspected) {
        const Duration idle_for = std::max<Duration>(job_.now() - work_ends_, 0s);
        HangVerdict verdict{idle_for < kRecentWork ? JobWork::kWorking : idle_state_, idle_for, {1}};
        verdict.summary = "rank 1 is late";
        verdict.places = "rank 1 is in load (train.py:5)";
        verdict.digest = keeps_moving_ ? std::to_string(seconds_since_begin()) : "";
        verdict.silent_for = prints_ ? 1s : idle_for;
        verdict.section_limit = section_limit_;
        verdict.lacks_answers = lacks_answers_;
        job_.step(JobExamined{round_, was_inspected, verdict});
        if (was_inspected) {
            inspected_at_.push_back(seconds_since_begin());
        }
        if (job_.count_sent<wire::Stop>(1) > 0) {
            return true;
        }
        if (job_.count_sent<wire::Notice>(1) > 0) {
            said_at_.push_back(seconds_since_begin());
            last_ = job_.sent<wire::Notice>(1);
        }
        return false;
    }
    // Returns the seconds since the pause began at which the round was ended, or -1 if it has lasted for `time`.
    int run_until(Duration time) {
        for (const Instant end = began_ + time;;) {
            const Instant next = std::min(job_.next_deadline().value_or(Instant::max()), witness_speaks_at_);
            if (next > end) {
                job_.advance(end - job_.now());
                return -1;
            }
            job_.advance(next - job_.now());
            const bool is_witness = next == witness_speaks_at_;
            witness_speaks_at_ = is_witness ? Instant::max() : witness_speaks_at_;
            const std::string effects = is_witness ? "inspect" : job_.text(TimePassed{});
            if ((effects == "inspect" || effects == "check") && answer(effects == "inspect")) {
                return seconds_since_begin();
            }
        }
    }
    // The next round then trains for 100 s.
    int limit_with_steps(wire::StepPace pace, JobWork state = JobWork::kWaitsOutside, Duration works_for = 0s) {
        begin(state, works_for);
        pause_steps(pace);
        const int limit = run_until(24h);
        job_.say(0, CoordinatorHarness::ready(0, round_));
        job_.say(1, CoordinatorHarness::ready(1, round_++));
        train();
        return limit;
    }

    CoordinatorHarness job_;
    std::uint32_t round_ = 1;
    Instant began_{};
    Instant work_ends_{};
    Instant witness_speaks_at_{};
    JobWork idle_state_{};
    bool prints_ = false;
    bool keeps_moving_ = false;
    bool lacks_answers_ = false;
    Duration section_limit_{};
    std::vector<int> said_at_;
    std::vector<int> inspected_at_;
    wire::Notice last_;
};

TEST_F(HangAlarmTest, AJobThatWorksIsNeitherExaminedNorEnded) {
    start(true);
    begin(JobWork::kDeadlocked, 48h);
    EXPECT_FALSE(answer(true));
    EXPECT_EQ(job_.next_deadline(), std::nullopt);
    EXPECT_THAT(said_at_, IsEmpty());
}

TEST_F(HangAlarmTest, AHangThatLastsUntilTheStopIsKeptAndCountsAsLostTime) {
    for (const bool has_steps : {false, true}) {
        start(false);
        if (has_steps) {
            train();
            pause_steps();
        }
        begin(JobWork::kDeadlocked, 0s);
        run_until(445s);
        job_.say(0, wire::Leaving{SIGTERM, ""});
        EXPECT_EQ(job_.sent<wire::JobOver>(0).account->standstill, 445s);
        EXPECT_EQ(job_.stall(),
                  (Stall{began_, began_ + 445s, true, "rank 1 is late", "rank 1 is in load (train.py:5)"}));
    }
}

TEST_F(HangAlarmTest, AHangThatHasEndedIsOnlyLostTime) {
    start(false);
    begin(JobWork::kWaitsOutside, 0s);
    run_until(100s);
    begin(JobWork::kWaitsOutside, 48h);
    run_until(1h);
    job_.say(0, wire::Leaving{SIGTERM, ""});
    EXPECT_EQ(job_.sent<wire::JobOver>(0).account->standstill, 120s);
    EXPECT_EQ(job_.stall(), std::nullopt);
}

TEST_F(HangAlarmTest, TheDefaultWarnsAtDoublingIntervalsAndEndsNothing) {
    start(false);
    begin(JobWork::kDeadlocked, 0s);
    EXPECT_EQ(run_until(1h), -1);
    EXPECT_THAT(said_at_, ElementsAre(60, 120, 240, 480, 960, 1920));
    EXPECT_EQ(inspected_at_, said_at_);
    EXPECT_TRUE(last_.warning);
    EXPECT_THAT(last_.message.line(), StartsWith("the job has hung for 1920 s: rank 1 is late; rank 1 is in load"));
    EXPECT_THAT(last_.message.line(), HasSubstr("`ddlaunch restart`, or let --hang-timeout=auto"));
}

TEST_F(HangAlarmTest, ASecondHangIsNamedAsSoonAsTheFirst) {
    start(false);
    begin(JobWork::kWaitsOutside, 0s);
    run_until(1000s);
    begin(JobWork::kWaitsOutside, 100s);
    run_until(100s);
    EXPECT_THAT(last_.message.line(), StartsWith("the job works again"));
    run_until(170s);
    EXPECT_THAT(said_at_, ElementsAre(20, 160));
}

TEST_F(HangAlarmTest, TheWarningSaysWhenOutputKeepsADurationFromFiring) {
    for (const bool prints : {false, true}) {
        start(false, 600s);
        prints_ = prints;
        begin(JobWork::kDeadlocked, 0s);
        run_until(60s);
        EXPECT_THAT(last_.message.line(),
                    HasSubstr(prints ? "keeps printing; use --hang-timeout=auto,600s" : "after 600 s without"));
    }
}

TEST_F(HangAlarmTest, AutoEndsADeadlockAfter90SecondsWithOrWithoutSteps) {
    start(true);
    train();
    EXPECT_EQ(limit_with_steps({.longest_pause = 200s, .allowed = 30min}, JobWork::kDeadlocked), 90);
    EXPECT_EQ(limit_with_steps({}, JobWork::kDeadlocked, 240s), 330) << "after work";
    start(true);
    round_ = 1;
    begin(JobWork::kDeadlocked, 240s);
    EXPECT_EQ(run_until(1h), 330);
    EXPECT_THAT(job_.sent<wire::Stop>(1).why, HasSubstr("nothing has worked for 90 s, and rank 1 is late"));
}

TEST_F(HangAlarmTest, ADeadlockNeedsTwoInspectionsThatAgree) {
    start(true);
    keeps_moving_ = true;
    begin(JobWork::kDeadlocked, 0s);
    EXPECT_EQ(run_until(1h), 1800);
    EXPECT_LT(inspected_at_.size(), 14U) << "inspections become rarer";
}

TEST_F(HangAlarmTest, WithoutStepsAnOpenWaitGets30MinutesOrItsSectionsLimit) {
    for (const auto& [section_limit, limit] : {std::pair{0s, 1800}, std::pair{7200s, 7200}}) {
        start(true);
        section_limit_ = section_limit;
        begin(JobWork::kWaitsOutside, 0s);
        EXPECT_EQ(run_until(24h), limit);
    }
}

TEST_F(HangAlarmTest, WithoutStepsDoubtEndsNothing) {
    start(true);
    begin(JobWork::kUnknown, 0s);
    EXPECT_EQ(run_until(24h), -1);
    EXPECT_THAT(said_at_, IsEmpty());
}

TEST_F(HangAlarmTest, AnOpenWaitIsEndedLaterWhileTheJobGetsNoFurther) {
    start(true);
    train();
    EXPECT_EQ(limit_with_steps({.step = 50}), 120);
    EXPECT_EQ(limit_with_steps({.step = 50}, JobWork::kUnknown), 240);
    EXPECT_EQ(limit_with_steps({.step = 51}), 300) << "as long as it has trained";
}

TEST_F(HangAlarmTest, AnOpenWaitHasRoomForKnownPausesAndDeclaredLimits) {
    start(true);
    train();
    EXPECT_EQ(limit_with_steps({.longest_pause = 200s, .step = 1}), 1000);
    EXPECT_EQ(limit_with_steps({.allowed = 3000s, .step = 2}), 3000);
}

TEST_F(HangAlarmTest, WorkDuringAPauseOfTheStepsLengthensItsLimitTo30Minutes) {
    start(true);
    train();
    EXPECT_EQ(limit_with_steps({.step = 1}, JobWork::kWaitsOutside, 5s), 120) << "the rest of the last step";
    EXPECT_EQ(limit_with_steps({.step = 2}, JobWork::kWaitsOutside, 50s), 1800);
    EXPECT_EQ(limit_with_steps({.step = 3}, JobWork::kWaitsOutside, 48h), 1800);
    EXPECT_THAT(said_at_, ElementsAre(20));
    EXPECT_FALSE(last_.warning);
    EXPECT_THAT(last_.message.line(), HasSubstr("rank 1 is working"));
}

TEST_F(HangAlarmTest, ANodeThatDoesNotAnswerMayBeWorking) {
    start(true);
    train();
    lacks_answers_ = true;
    EXPECT_EQ(limit_with_steps({}, JobWork::kUnknown), 1800);
}

TEST_F(HangAlarmTest, ADebuggerSuspendsTheLimits) {
    start(true);
    train();
    begin(JobWork::kInDebugger, 0s);
    pause_steps();
    EXPECT_EQ(run_until(10h), -1);
    EXPECT_THAT(said_at_, ElementsAre(20));
    idle_state_ = JobWork::kDeadlocked;
    EXPECT_GE(run_until(11h), 10 * 3600 + 60);
}

TEST_F(HangAlarmTest, APauseOfTheStepsIsNamedAfter20SecondsAndSoIsItsEnd) {
    start(false);
    train();
    begin(JobWork::kWaitsOutside, 0s);
    tell(0, {true, true, 0s, 1s});
    EXPECT_EQ(job_.next_deadline(), std::nullopt) << "n1 still makes steps";
    tell(1, {true, true, 0s, 1s});
    run_until(30s);
    EXPECT_THAT(last_.message.line(),
                StartsWith("no step for 20 s (the longest earlier pause was 1 s): rank 1 is stuck; "));
    tell(1, {.is_reporting = true});
    EXPECT_EQ(job_.sent<wire::Notice>(1).message.line(), "the job makes steps again after 30 s");
    EXPECT_EQ(job_.next_deadline(), std::nullopt);
}

TEST_F(HangAlarmTest, APauseDoesNotWaitForANodeThatHasFinished) {
    start(false);
    train();
    tell(0, {true, true, 5s, 1s});
    job_.say(1, wire::Finished{{0, 1}});
    EXPECT_EQ(job_.time(), "inspect");
}

TEST_F(HangAlarmTest, AVerdictOnAnEarlierRoundIsIgnored) {
    start(true);
    round_ = 7;
    begin(JobWork::kDeadlocked, 0s);
    EXPECT_EQ(run_until(1h), -1);
    EXPECT_THAT(said_at_, IsEmpty());
}

}  // namespace
}  // namespace ddl::core
