#include <gmock/gmock.h>

#include "base/text.hpp"
#include "run/views/metrics.hpp"
#include "run/views/status_table.hpp"
#include "run/views/view_text.hpp"
#include "support/stack_text.hpp"

namespace ddl::run {
namespace {

using namespace std::chrono_literals;
using ::testing::HasSubstr;
using ::testing::Not;

wire::JobStatus job_of(int nodes, int workers) {
    wire::JobStatus job{.job_id = "j",
                        .program = "train.py",
                        .state = wire::JobState::kRunning,
                        .generation = 2,
                        .world_size = nodes * workers,
                        .restart_count = 1,
                        .max_restarts = 3,
                        .time_ms = 185'000};
    job.rounds.push_back({.generation = 2, .round = 2});
    for (int n = 0; n < nodes; ++n) {
        job.nodes.push_back({.name = filled("h{}", {n}),
                             .state = wire::NodeState::kRunning,
                             .group_rank = n,
                             .base_rank = n * workers,
                             .workers = workers});
        for (int w = 0; w < workers; ++w) {
            job.nodes.back().ranks.push_back({.rank = n * workers + w,
                                              .pid = 100 + w,
                                              .state = wire::RankState::kRunning,
                                              .silent_for = 2050ms,
                                              .step = 7 + w});
        }
    }
    return job;
}

TEST(StatusTable, HasARowForEachRankAndForANodeThatDoesNotAnswer) {
    wire::JobStatus job = job_of(2, 2);
    job.nodes[0].ranks[1].stack = wire::parse_stack("inner < outer");
    job.nodes[1].ranks.clear();
    job.nodes[1].answered = false;
    EXPECT_EQ(status_table(job), R"(job j  running, started 3m 05s ago
program   train.py
now       round 2, 2 of 4 ranks running on 2 nodes
restarts  1 of 3 allowed

NODE  RANK  PID  STATE      LAST OUTPUT  STEP  NODE RANK
h0    0     100  running    2s ago       7     0
h0    1     101  running    2s ago       8
h1    2-3        no answer                     1

rank 1:
  outer
  inner
)");
    EXPECT_EQ(status_line(job), "ddlaunch 3m 05s | round 2, 2 of 4 ranks running on 2 nodes | step 7-8 | 1 restart");
}

TEST(StatusTable, ShowsEqualStacksOnceAndTheOddOneFirst) {
    wire::JobStatus job = job_of(8, 8);
    for (wire::NodeStatus& node : job.nodes) {
        for (wire::RankStatus& rank : node.ranks) {
            rank.stack = wire::parse_stack(rank.rank == 9 ? "load < main" : "wait < main");
        }
    }
    EXPECT_THAT(status_table(job),
                ::testing::EndsWith("\n\nrank 9:\n  main\n  load\n\nranks 0-8,10-63:\n  main\n  wait\n"));
}

TEST(StatusTable, ShowsTheStackOfASampledPlaceOnce) {
    wire::JobStatus job = job_of(1, 2);
    const wire::SampledPlace place{.id = "a", .samples = 10, .stack = wire::parse_stack("load < main")};
    for (wire::RankStatus& rank : job.nodes[0].ranks) {
        rank.profile = wire::Profile{.samples = 10, .with_stack = 10, .places = {place}};
    }
    const std::string table = status_table(job, {.places = true});
    EXPECT_THAT(table, HasSubstr("of the time in:\n    main\n    load\nh0"));
    EXPECT_THAT(table, ::testing::EndsWith("  works 100% of the time in load, like rank 0\n"));
}

TEST(StatusTable, SaysWhatALimitOfNoRestartsMeans) {
    wire::JobStatus job = job_of(1, 1);
    job.restart_count = job.max_restarts = 0;
    EXPECT_THAT(status_table(job), HasSubstr("0 of 0 allowed: a failed worker ends the job"));
}

TEST(StatusTable, AThousandNodesFitTheWindowAndTroubleStaysVisible) {
    wire::JobStatus job = job_of(1000, 8);
    job.nodes[777].ranks[1].state = wire::RankState::kFailed;
    job.history.assign(20, {.event = wire::EventKind::kRestart, .text = std::string(300, 'x')});
    for (const std::size_t width : {1U, 20U, 80U}) {
        const std::string table = status_table(job, {.width = width, .height = 24});
        EXPECT_EQ(split(table, '\n').size(), 24U);
        for (const std::string_view line : split(table, '\n')) {
            EXPECT_LE(line.size(), width);
        }
    }
    EXPECT_THAT(status_table(job, {.height = 24}), HasSubstr("h777  6216-6223  failed: rank 6217"));
}

TEST(StatusTable, CausesAreWrappedAndANodeThatIsCutOffSpeaksForItself) {
    wire::JobStatus job = job_of(1, 1);
    job.state = wire::JobState::kNoCoordinator;
    job.history.push_back({.event = wire::EventKind::kRestart, .text = "the loss is NaN"});
    const std::string table = status_table(job, {.width = 42});
    EXPECT_THAT(table, HasSubstr("the loss\n" + std::string(32, ' ') + "is NaN\n"));
    EXPECT_THAT(table, HasSubstr("showing only this node"));
}

TEST(StatusTable, ANarrowWindowLosesWholeColumnsAndNamesThem) {
    wire::JobStatus job = job_of(2, 1);
    job.nodes[0].address = "fd00:1111:2222:3333:4444::1";
    const std::string table = status_table(job, {.width = 60});
    EXPECT_THAT(table, HasSubstr("NODE  RANK  PID  STATE    LAST OUTPUT  STEP\n"));
    EXPECT_THAT(table, HasSubstr("also shows NODE RANK, ADDRESS."));
}

TEST(StatusTable, AJobThatHangsIsNotCalledRunning) {
    wire::JobStatus job = job_of(1, 2);
    job.standstill = {30s, 2s, {1}};
    EXPECT_THAT(status_table(job), ::testing::AllOf(HasSubstr("job j  stalled"), HasSubstr("101  stuck")));
    job.standstill->are_working = true;
    EXPECT_THAT(status_table(job), ::testing::AllOf(HasSubstr("job j  running"), HasSubstr("101  running")));
    job.diagnosis.pace = wire::Pace::kHung;
    EXPECT_THAT(status_table(job), HasSubstr("job j  hung"));
}

TEST(StatusTable, ColumnsStayApartAfterATakeover) {
    wire::JobStatus job = job_of(1, 1);
    job.history.push_back({.event = wire::EventKind::kSteered, .text = "x", .generation = 1'000'010, .round = 10});
    EXPECT_THAT(status_table(job), HasSubstr("  10     steered"));
}

TEST(StatusTable, ShowsTheMedianPaceAndTheTimeLimit) {
    wire::JobStatus job = job_of(1, 4);
    job.nodes[0].ranks[0].steps_per_second = 9;
    job.nodes[0].ranks[1].steps_per_second = 0;
    job.nodes[0].ranks[3].steps_per_second = 2.5;
    job.time_left = 2h + 5min;
    EXPECT_THAT(status_table(job), HasSubstr("\npace      2.5 steps/s\nlimit     2h 05m left\n"));
}

TEST(StatusTable, ShowsTheFiguresThatAreKnownAndTheSlowRank) {
    wire::JobStatus job = job_of(1, 2);
    wire::RankStatus& rank = job.nodes[0].ranks[1];
    rank.stdout_seen = false;
    rank.usage = {.cpu_time = 1500ms, .cpu_percent = 130, .memory_bytes = 1536 << 20};
    rank.steps_per_second = 3.987;
    rank.sections = {{"load", 40, 250ms}};
    job.diagnosis = {
        .pace = wire::Pace::kSlow, .ranks = {1}, .text = "why", .stack = wire::parse_stack("load (a.py:5)")};
    EXPECT_THAT(status_table(job), HasSubstr(R"(
slow      why
          rank 1 spends that time in:
            File "a.py", line 5, in load

NODE  RANK  PID  STATE    CPU   MEM   LAST OUTPUT  STEP  STEPS/S  MEAN TIMES
h0    0     100  running              2s ago       7
h0    1     101  slow     130%  1.5G               8     3.99     load 250ms
)"));
    for (const char* series : {R"(cpu_seconds_total{node="h0",rank="1"} 1.500)", R"(rank="1",section="load"} 0.250)",
                               R"(per_second{node="h0",rank="1"} 3.987)", R"(outlier{node="h0",rank="1"} 1)"}) {
        EXPECT_THAT(metrics_text(job), HasSubstr(series));
    }
}

TEST(StatusTable, SuggestsDrainingTheNodeBehindTheFailures) {
    wire::JobStatus job = job_of(2, 1);
    job.account = {.rounds = 6, .failures = 5, .waiting = 2s, .nodes = {{"h1", 4, 2}}};
    job.restart_count = 5;
    job.restart_window = 30s;
    job.restarts_in_window = 2;
    for (const char* text : {"round 6,", "2 of 3 allowed in the last 30s, 5 in total", "ddlaunch drain h1"}) {
        EXPECT_THAT(status_table(job), HasSubstr(text));
    }
    EXPECT_THAT(metrics_text(job), HasSubstr("node_failures_total{node=\"h1\"} 4\n"));
    EXPECT_THAT(metrics_text(job), HasSubstr("lost_seconds{cause=\"waiting\"} 2.000\n"));
    job.account->nodes[0].excluded = true;
    EXPECT_THAT(status_table(job), ::testing::AllOf(HasSubstr("4, excluded"), Not(HasSubstr("drain"))));
}

TEST(Views, ShowAStandstillAndTheNewestSnapshot) {
    wire::JobStatus job = job_of(1, 2);
    job.account = {.rounds = 1, .total = 100s, .training = 70s, .detecting = 30s, .standstill = 30s};
    EXPECT_THAT(status_table(job), Not(HasSubstr("snapshot")));
    EXPECT_THAT(metrics_text(job), Not(HasSubstr("\nddlaunch_snapshot")));
    job.standstill = {30s, 2s, {1}};
    job.snapshot = {6, 31s, 4, 50s};
    job.nodes[0].ranks[0].snapshot_stall = 250ms;
    for (const char* text :
         {"rank 1 is stuck", "snapshot  step 6, 31s ago; step 4 is on disk; a write takes 50s", "30.0s hanging\n"}) {
        EXPECT_THAT(status_table(job), HasSubstr(text));
    }
    EXPECT_THAT(status_line(job), HasSubstr("no step for 30s"));
    for (const char* series : {"standstill_seconds 30.000", R"(outlier{node="h0",rank="1"} 1)", "snapshot_step 6\n",
                               "age_seconds 31.000", "snapshot_disk_step 4\n", "snapshot_write_seconds 50.000",
                               R"(snapshot_seconds_total{node="h0",rank="0"} 0.250)"}) {
        EXPECT_THAT(metrics_text(job), HasSubstr(series));
    }
}

TEST(Views, ShowNoNumberForWhatIsUnknown) {
    wire::JobStatus job = job_of(1, 1);
    job.account = {.rounds = 2, .total = 100s, .training = 99s, .steps_reported = false, .unknown = 99s};
    job.nodes[0].ranks[0].stdout_seen = false;
    EXPECT_THAT(status_table(job), ::testing::AllOf(HasSubstr("the workers ran for 1m 39s"), Not(HasSubstr("%"))));
    EXPECT_THAT(wire::status_json(job), HasSubstr("\"training_s\":null"));
    for (const char* name : {"\nddlaunch_training", "\nddlaunch_standstill", "\nddlaunch_rank_silent"}) {
        EXPECT_THAT(metrics_text(job), Not(HasSubstr(name)));
    }
}

TEST(StatusTable, UsersTextStaysText) {
    const std::string odd = "\x1b[2J\r\nnext\x9b{}";
    wire::JobStatus job = job_of(1, 1);
    wire::NodeStatus& node = job.nodes[0];
    job.job_id = job.program = job.waiting = node.name = node.address = node.logs = odd;
    job.state = wire::JobState::kGathering;
    node.ranks[0].section = odd;
    node.ranks[0].stack = {{{odd, odd, odd, 1}}, odd, odd};
    node.ranks[0].sections = {{odd}};
    job.diagnosis = {wire::Pace::kSlow, {0}, odd, odd, {{{odd}}}};
    job.account.emplace().nodes = {{odd, 2, 2}};
    job.history.push_back({.event = wire::EventKind::kSteered, .text = odd});
    for (const std::string& shown : {status_table(job), status_line(job), metrics_text(job)}) {
        EXPECT_EQ(shown.find_first_of("\x1b\r\x9b"), std::string::npos);
        EXPECT_THAT(shown, Not(HasSubstr("\nnext")));
        EXPECT_THAT(shown, HasSubstr("\\x1b[2J"));
    }
}

TEST(Metrics, ANodeThatCameBackIsOneSeries) {
    wire::JobStatus job = job_of(1, 1);
    job.nodes.push_back({.name = "h0", .state = wire::NodeState::kLost, .answered = false});
    const std::string text = metrics_text(job);
    EXPECT_THAT(text, HasSubstr("gauge\nddlaunch_node_up{node=\"h0\"} 1\n#"));
    EXPECT_THAT(text, HasSubstr("ddlaunch_rank_silent_seconds{node=\"h0\",rank=\"0\"} 2.050\n"));
    EXPECT_THAT(text, HasSubstr("ddlaunch_rank_step{node=\"h0\",rank=\"0\"} 7\n"));
}

TEST(ViewText, CutsBetweenCharactersAndCountsWideOnesTwice) {
    EXPECT_EQ(cut_to_columns("\u8a13\u7df4\u8a13\u7df4", 6), "\u8a13...");
    EXPECT_EQ(cut_to_columns("\u00e4\u00e4", 2), "\u00e4\u00e4");
    EXPECT_EQ(span_text(93'600'000), "1d 02h");
}

}  // namespace
}  // namespace ddl::run
