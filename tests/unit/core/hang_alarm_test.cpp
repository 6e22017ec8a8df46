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
        settings.terms.max_restarts = 9;
        job_ = CoordinatorHarness(settings);
        job_.run();
        round_ = 1;
    }
    std::string tell(int peer, wire::StepPace pace) {
        return job_.say(peer, wire::RoundProgress{.generation = {0, round_}, .pace = pace});
    }
    void train() {
        has_steps_ = true;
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
        verdict.has_steps = has_steps_;
        verdict.same_output_for = output_changes_ ? 1s : idle_for;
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
        restart();
        train();
        return limit;
    }
    int limit_without_reports(JobWork state, bool has_steps) {
        has_steps_ = has_steps;
        begin(state, 0s);
        const int limit = run_until(24h);
        restart();
        return limit;
    }
    void restart() {
        job_.say(0, CoordinatorHarness::ready(0, round_));
        job_.say(1, CoordinatorHarness::ready(1, round_++));
    }
    // Nothing works for `length`, and then the job works for 100 s.
    void come_through(Duration length, JobWork state = JobWork::kWaitsOutside) {
        begin(state, 0s);
        EXPECT_EQ(run_until(length), -1);
        begin(state, 48h);
        EXPECT_EQ(run_until(100s), -1);
    }

    CoordinatorHarness job_;
    std::uint32_t round_ = 1;
    Instant began_{};
    Instant work_ends_{};
    Instant witness_speaks_at_{};
    JobWork idle_state_{};
    bool has_steps_ = false;
    bool prints_ = false;
    bool output_changes_ = false;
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
    start(true);
    train();
    EXPECT_EQ(limit_with_steps({}, JobWork::kDeadlocked, 240s), 330) << "after work";
    start(true);
    has_steps_ = false;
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

// The kinds of hangs and healthy pauses that were seen in real jobs. A healthy pause lasts 150 s.
TEST_F(HangAlarmTest, RealHangsEndWithinSixMinutesAndRealPausesAreSpared) {
    using enum JobWork;
    struct Case {
        const char* job;
        JobWork state;
        bool has_steps;
        bool output_changes;
        Duration lasts;
        int ended_after;
    };
    const std::vector<Case> rows{
        {"Trainer, Lightning or DDP with a collective or a save on rank 0 only", kDeadlocked, true, false, 24h, 90},
        {"a loader's worker, a pool's tasks or two mutexes deadlock", kDeadlocked, true, false, 24h, 90},
        {"a rank cannot exit, or waits for a child whose pipe is full", kDeadlocked, true, false, 24h, 90},
        {"two communicators in opposite order", kDeadlocked, true, false, 24h, 90},
        {"a mismatch beside a memory monitor that prints", kDeadlocked, true, true, 24h, 90},
        {"a lock beside TensorBoard, MLflow, a stream or a compiler's pool", kWaitsOutside, true, false, 24h, 300},
        {"a lock beside Rich's progress bar or a thread that flushes the log", kWaitsOutside, true, true, 24h, 300},
        {"a mutex and the GIL in opposite order", kWaitsOutside, true, false, 24h, 300},
        {"an extra all-reduce of NCCL on rank 0", kWaitsOutside, true, false, 24h, 300},
        {"DDP waits for a semaphore, a signal, a server, a pipe or SIGCONT", kWaitsOutside, true, false, 150s, -1},
        {"a bare script waits for flock, a FIFO, io_uring or a daemon", kWaitsOutside, false, false, 150s, -1},
        {"the whole job is suspended or frozen", kUnknown, true, false, 150s, -1},
        {"a container's client relays the steps of a daemon", kWaitsOutside, false, true, 24h, -1},
    };
    for (const Case& row : rows) {
        start(true);
        has_steps_ = row.has_steps;
        output_changes_ = row.output_changes;
        begin(row.state, 0s);
        EXPECT_EQ(run_until(row.lasts), row.ended_after) << row.job;
        EXPECT_TRUE(row.ended_after < 0 || said_at_.at(0) == 60) << row.job;
    }
    EXPECT_THAT(last_.message.line(), HasSubstr("unless a worker prints something new"));
}

TEST_F(HangAlarmTest, EachLimitDoublesWhenItHasEndedARound) {
    start(true);
    EXPECT_EQ(limit_without_reports(JobWork::kWaitsOutside, false), 1800);
    EXPECT_EQ(limit_without_reports(JobWork::kWaitsOutside, true), 300);
    EXPECT_EQ(limit_without_reports(JobWork::kDeadlocked, true), 90);
    EXPECT_EQ(limit_without_reports(JobWork::kWaitsOutside, false), 3600);
    EXPECT_EQ(limit_without_reports(JobWork::kWaitsOutside, true), 600);
    EXPECT_EQ(limit_without_reports(JobWork::kDeadlocked, true), 180);
}

TEST_F(HangAlarmTest, AWaitThatIsMistakenForADeadlockGetsTwiceTheTimeInEachRound) {
    start(true);
    train();
    for (const int limit : {90, 180, 360, 720}) {
        EXPECT_EQ(limit_with_steps({}, JobWork::kDeadlocked), limit);
    }
}

TEST_F(HangAlarmTest, TheLimitIsFiveTimesTheLongestPauseWithoutWork) {
    start(true);
    has_steps_ = true;
    come_through(149s);
    come_through(70s);
    EXPECT_EQ(limit_without_reports(JobWork::kWaitsOutside, true), 750);
    start(true);
    come_through(10h, JobWork::kInDebugger);
    EXPECT_EQ(limit_without_reports(JobWork::kWaitsOutside, true), 300) << "A debugger's time is no pause.";
}

TEST_F(HangAlarmTest, AVerdictWithoutAllReportsIsNoPause) {
    for (const HangVerdict& verdict :
         {HangVerdict{.idle_for = std::chrono::days(365)}, HangVerdict{.idle_for = 1h, .lacks_answers = true}}) {
        start(true);
        job_.advance(2h);
        job_.step(JobExamined{round_, true, verdict});
        EXPECT_EQ(limit_without_reports(JobWork::kWaitsOutside, true), 300);
    }
}

TEST_F(HangAlarmTest, AJobWhoseStepsAreCollectivesIsNotEndedWhileItWorks) {
    start(true);
    has_steps_ = true;
    begin(JobWork::kWaitsOutside, 10h);
    EXPECT_FALSE(answer(true));
    has_steps_ = false;  // The connections that showed the steps have been closed.
    EXPECT_EQ(run_until(24h), 10 * 3600 + 300);
}

TEST_F(HangAlarmTest, APauseOfReportedStepsGetsTheSameLimitUnlessTheProgramHasSetOne) {
    start(true);
    train();
    EXPECT_EQ(limit_with_steps({.longest_pause = 200s}), 300) << "That pause had work.";
    EXPECT_EQ(limit_with_steps({.allowed = 3000s}), 3000);
    EXPECT_EQ(limit_with_steps({}), 1200) << "The program's limit is not doubled.";
    has_steps_ = false;
    EXPECT_EQ(limit_with_steps({}), 2400);
    start(true);
    has_steps_ = false;
    EXPECT_EQ(limit_with_steps({}), 1800) << "before the first steps";
}

TEST_F(HangAlarmTest, WorkDuringAPauseOfTheStepsLengthensItsLimitTo30Minutes) {
    const auto limit_after = [this](Duration works_for, Duration longest_pause = {}) {
        start(true);
        train();
        return limit_with_steps({.longest_pause = longest_pause}, JobWork::kWaitsOutside, works_for);
    };
    EXPECT_EQ(limit_after(5s), 300) << "the rest of the last step";
    EXPECT_EQ(limit_after(50s), 1800);
    EXPECT_EQ(limit_after(48h, 1000s), 5000);
    EXPECT_EQ(limit_after(48h), 1800);
    EXPECT_THAT(said_at_, ElementsAre(20));
    EXPECT_FALSE(last_.warning);
    EXPECT_THAT(last_.message.line(), HasSubstr("rank 1 is working"));
}

TEST_F(HangAlarmTest, ANodeThatDoesNotAnswerMayBeWorking) {
    start(true);
    train();
    lacks_answers_ = true;
    EXPECT_EQ(limit_with_steps({}, JobWork::kUnknown), 1800);
    start(true);
    train();
    lacks_answers_ = false;
    EXPECT_EQ(limit_with_steps({}, JobWork::kUnknown), 1800) << "So may a GPU without readings.";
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
