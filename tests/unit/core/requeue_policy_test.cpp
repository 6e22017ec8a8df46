// When --requeue gives a job another run, and which nodes it excludes.
#include "core/requeue/requeue_policy.hpp"

#include <gmock/gmock.h>
#include <gtest/gtest.h>

namespace ddl::core {
namespace {

using ::testing::HasSubstr;

// Plays the runs of one job, and returns each decision as a word.
class RequeuedJob {
public:
    std::string end(RunOutcome outcome, const std::vector<std::string>& replaceable = {}) {
        outcome.id = std::to_string(run_);
        record_ = with_outcome(record_, outcome, run_ + 1);
        const RequeueDecision decision = decide_requeue(record_, outcome, run_++, {.is_running = true}, replaceable);
        if (!decision.why_not.empty()) {
            return decision.why_not;
        }
        return decision.excluded.empty() ? "requeue" : "requeue without " + decision.excluded.front().name;
    }

private:
    RequeueRecord record_;
    int run_ = 0;
};

TEST(RequeuePolicy, OnlyFaultsWithoutAPlannedStopBetweenThemCount) {
    RequeuedJob job;
    for (int stop = 0; stop < 30; ++stop) {
        ASSERT_EQ(job.end({.end = RunEnd::kFault}), "requeue");
        ASSERT_EQ(job.end({.end = RunEnd::kPlannedStop}), "requeue");
    }
    for (int fault = 0; fault < 10; ++fault) {
        ASSERT_EQ(job.end({.end = RunEnd::kFault}), "requeue");
    }
    EXPECT_EQ(job.end({.end = RunEnd::kFault}), "giving up after 11 faults in a row");
}

TEST(RequeuePolicy, ThreeRunsInARowWithoutANewSnapshotEndTheJob) {
    const auto stuck_at = [](std::int64_t step) {
        return RunOutcome{.end = RunEnd::kPlannedStop, .disk_step = step, .why_unsaved = "the disk is full"};
    };
    RequeuedJob job;
    for (const std::int64_t step : {5, 5, 5, 9, 9, 9}) {
        ASSERT_EQ(job.end(stuck_at(step)), "requeue");
    }
    EXPECT_EQ(job.end(stuck_at(9)), "giving up after 3 runs without a new snapshot: the disk is full");
}

TEST(RequeuePolicy, AnOutcomeCountsOnceAlthoughTheNextRunReadsItAgain) {
    const RunOutcome outcome{.id = "a", .end = RunEnd::kPlannedStop, .why_unsaved = "full"};
    const RequeueRecord counted = with_outcome({}, outcome, 4);
    EXPECT_EQ(counted, (RequeueRecord{.first_run = 4, .unsaved_runs = 1, .last_outcome = "a"}));
    EXPECT_EQ(with_outcome(counted, outcome, 15), counted);
    EXPECT_THAT(why_give_up(counted, outcome, 15), HasSubstr("11 faults")) << "Slurm has requeued the runs between";
}

TEST(RequeuePolicy, AFailedProgramGetsAnotherRunOnlyWithoutTheNodeToBlame) {
    const RunOutcome failure{.end = RunEnd::kProgramFailed, .sick_nodes = {{"n2", "failures", false}}};
    EXPECT_EQ(RequeuedJob().end({.end = RunEnd::kProgramFailed}), "another try would fail in the same way");
    EXPECT_EQ(RequeuedJob().end(failure), "another try would fail in the same way");
    RequeuedJob job;
    EXPECT_EQ(job.end(failure, {"n2"}), "requeue without n2");
    EXPECT_EQ(job.end({.end = RunEnd::kProgramFailed, .sick_nodes = {{"n3", "an ECC error"}}}, {"n3"}),
              "requeue without n3");
    EXPECT_EQ(job.end(failure, {"n2"}), "another try would fail in the same way") << "it has followed the program";
}

TEST(RequeuePolicy, OldFailuresOfANodeDoNotExcludeItAtAPlannedStop) {
    EXPECT_EQ(RequeuedJob().end({.end = RunEnd::kPlannedStop, .sick_nodes = {{"n2", "failures", false}}}, {"n2"}),
              "requeue");
    EXPECT_EQ(RequeuedJob().end({.end = RunEnd::kFault, .sick_nodes = {{"n2", "--node-check"}}}), "requeue");
}

TEST(RequeuePolicy, APersonsStopIsFinal) {
    const auto decide = [](const SlurmJob& job) {
        return decide_requeue({}, {.end = RunEnd::kPlannedStop}, 2, job, {});
    };
    EXPECT_THAT(RequeuedJob().end({.end = RunEnd::kStopCommand}), HasSubstr("ddlaunch stop"));
    EXPECT_EQ(decide({.restarts = 2}).why_not, "it was cancelled");
    EXPECT_EQ(decide({.was_ended_by_slurm = true, .restarts = 2}).why_not, "");
    EXPECT_FALSE(decide({.was_ended_by_slurm = true, .restarts = 2}).is_requeued_already);
    EXPECT_TRUE(decide({.restarts = 3}).is_requeued_already);
    EXPECT_EQ(decide({.is_running = true, .why_not_requeueable = "no batch job"}).why_not, "no batch job");
}

TEST(RequeueRecord, IsReadBackInFrontOfALongerEarlierOne) {
    for (const RequeueRecord& record : {RequeueRecord{}, RequeueRecord{3, 2, 1, 0, "f00d"}}) {
        EXPECT_EQ(parse_requeue_record(to_text(record) + "00d\n"), record);
    }
    EXPECT_EQ(parse_requeue_record(""), std::nullopt);
}

}  // namespace
}  // namespace ddl::core
