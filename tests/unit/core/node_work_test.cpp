// From a node's counters to the time for which its ranks have been idle.
#include "core/hangs/node_work.hpp"

#include <gmock/gmock.h>

#include <functional>

#include "core/hangs/collective_counts.hpp"
#include "support/stack_text.hpp"

namespace ddl::core {
namespace {

using namespace std::chrono_literals;

constexpr int kMainThread = 7;
using Change = std::function<void(RankCounters&)>;

Change main_thread_runs(Duration time) {
    return [time](RankCounters& counters) {
        counters.cpu_time += time;
        counters.thread_times[kMainThread] += time;
    };
}

Change connection_carries(std::int64_t bytes, bool is_to_a_rank) {
    return [bytes, is_to_a_rank](RankCounters& counters) {
        ConnectionCounter& connection = (*counters.connections)["socket:[1]"];
        connection = {connection.bytes + bytes, is_to_a_rank};
    };
}

// Each side sends `segments` small messages, and the connection is then silent for `silent_for`.
Change ranks_exchange(std::uint32_t segments, Duration silent_for) {
    return [segments, silent_for](RankCounters& counters) {
        ConnectionCounter& connection = (*counters.connections)["socket:[2]"];
        connection.is_to_a_rank = true;
        connection.bytes += std::int64_t{96} * segments;
        connection.sent_segments += segments;
        connection.received_segments += segments;
        connection.silent_for = silent_for;
    };
}

Change reads(std::int64_t calls, std::int64_t bytes, Duration cpu_time, std::int64_t written = 0) {
    return [calls, bytes, cpu_time, written](RankCounters& counters) {
        counters.read_calls += calls;
        counters.read_bytes += bytes;
        counters.cpu_time += cpu_time;
        counters.written_bytes += written;
    };
}

Change writes(std::int64_t calls, std::int64_t bytes, bool are_counted_as_output) {
    return [calls, bytes, are_counted_as_output](RankCounters& counters) {
        counters.write_calls += calls;
        counters.written_bytes += bytes;
        counters.printed_bytes += are_counted_as_output ? bytes : 0;
    };
}

class NodeWorkTest : public ::testing::Test {
protected:
    NodeWorkTest() {
        counters_.connections.emplace();
        counters_.thread_times[kMainThread];
        work_.on_counters(0, counters_, now_);
    }
    // Reads rank 0 every 10 s, and applies the change before each reading.
    void pass(Duration time, const Change& change) {
        for (const Instant end = now_ + time; now_ < end;) {
            now_ += 10s;
            change(counters_);
            work_.on_counters(0, counters_, now_);
        }
    }
    [[nodiscard]] wire::Activity activity() const {
        return work_.activity(0, now_).value_or(wire::Activity());
    }
    bool is_work(const Change& change) {
        pass(20s, change);
        return activity().since_work == 0s;
    }
    void inspect(RankWait wait) {
        work_.note_native_stacks(now_);
        work_.on_inspection(0, std::move(wait));
    }

    Instant now_{1h};
    NodeWork work_{now_};
    RankCounters counters_;
};

TEST_F(NodeWorkTest, WorkIsThreePercentOfACoreOrTenKilobytesASecond) {
    EXPECT_TRUE(is_work([](RankCounters& counters) { counters.cpu_time += 300ms; }));
    EXPECT_FALSE(is_work([](RankCounters& counters) { counters.cpu_time += 290ms; }));
    EXPECT_TRUE(is_work([](RankCounters& counters) { counters.read_bytes += 101'000; }));
    EXPECT_TRUE(is_work([](RankCounters& counters) { counters.fetched_bytes += 101'000; })) << "a mapped file";
    EXPECT_FALSE(is_work([](RankCounters& counters) { counters.read_bytes += 99'000; }));
    EXPECT_TRUE(is_work(writes(10, 110'000, false)));
    EXPECT_TRUE(is_work(connection_carries(101'000, false)));
    EXPECT_FALSE(is_work(connection_carries(20'000, false))) << "a tracker";
}

TEST_F(NodeWorkTest, PrintingIsNoWork) {
    EXPECT_FALSE(is_work(writes(100, 1'000'000, true)));
    EXPECT_FALSE(is_work(writes(10'000, 1'000'000, false))) << "lines on a terminal";
}

TEST_F(NodeWorkTest, TrafficBetweenRanksCountsIfItLastsAndIsMoreThanKeepAlives) {
    EXPECT_FALSE(is_work(connection_carries(1'200, true)));
    for (int question = 0; question < 3; ++question) {
        pass(10s, connection_carries(5'000'000, true));
        pass(10s, connection_carries(1'200, true));
    }
    EXPECT_EQ(activity().idle_for, 80s);
    EXPECT_TRUE(is_work(connection_carries(4'000, true)));
}

TEST_F(NodeWorkTest, ReadingProcIsNoWork) {
    EXPECT_FALSE(is_work(reads(600, 2'000'000, 100ms))) << "smaps";
    EXPECT_FALSE(is_work(reads(9'000, 3'000'000, 600ms, 300'000))) << "ps, each second";
    EXPECT_TRUE(is_work(reads(20, 1'000'000, 10ms))) << "cached files, or a pipe";
    EXPECT_TRUE(is_work(reads(5'000, 5'000 * 4096, 400ms))) << "a parser that reads through stdio";
    EXPECT_TRUE(is_work(reads(900'000, 900'000, 2s))) << "a fifth of a core";
}

TEST_F(NodeWorkTest, AThreadThatKeepsGettingAnswersFromAFileSystemWorks) {
    pass(60s, [](RankCounters& counters) { counters.waits_for_files = !counters.waits_for_files; });
    EXPECT_EQ(activity().idle_for, 60s) << "A poll for a file is seldom seen.";
    EXPECT_TRUE(is_work([](RankCounters& counters) { counters.waits_for_files = true; }));
}

TEST_F(NodeWorkTest, ASingleCollectiveIsWorkAndAHeartbeatIsNot) {
    pass(60s, ranks_exchange(25, 990ms));  // RAS's heartbeats, and its answers to a query
    pass(60s, ranks_exchange(2, 7s));
    pass(10s, ranks_exchange(0, 17s));
    pass(10s, ranks_exchange(1, 9s));
    pass(10s, ranks_exchange(0, 19s));
    pass(10s, ranks_exchange(2, 9s));
    pass(10s, ranks_exchange(0, 19s));
    EXPECT_EQ(activity().idle_for, 170s);
    pass(10s, ranks_exchange(3, 1s));
    EXPECT_EQ(activity().idle_for, 0s);
}

TEST_F(NodeWorkTest, CollectivesAreStepsIfThereAreSeveralAndTheyHaveStopped) {
    pass(10s, ranks_exchange(17, 50s));
    EXPECT_FALSE(activity().has_steps) << "DDP's start and three barriers";
    pass(10s, ranks_exchange(12, 50s));
    EXPECT_TRUE(activity().has_steps);
    pass(10s, ranks_exchange(10, 1s));
    EXPECT_FALSE(activity().has_steps) << "heartbeats";
    (*counters_.connections)["socket:[2]"].has_outside_peer = true;
    pass(10s, ranks_exchange(0, 50s));
    EXPECT_FALSE(activity().has_steps) << "requests to a server";
    inspect({.has_moved = true});
    inspect({});
    EXPECT_TRUE(activity().has_steps) << "MPI through shared memory";
}

TEST_F(NodeWorkTest, OutputChangesOnlyWithNewLines) {
    pass(60s, [step = 0](RankCounters& counters) mutable { counters.output_mark = std::to_string(++step); });
    EXPECT_EQ(activity().same_output_for, 0s);
    pass(60s, [](RankCounters& counters) { counters.output_mark = counters.output_mark == "ping" ? "pong" : "ping"; });
    EXPECT_EQ(activity().same_output_for, 40s);
}

TEST_F(NodeWorkTest, CpuTimeCountsAsWorkUntilAStackShowsThatItIsASpin) {
    pass(60s, main_thread_runs(10s));
    EXPECT_EQ(activity().since_work, 60s);
    EXPECT_EQ(activity().idle_for, 0s);
    EXPECT_THAT(work_.busy_threads(0), ::testing::ElementsAre(kMainThread));
    inspect({.waiting_threads = {kMainThread}});
    pass(1h, main_thread_runs(10s));
    EXPECT_EQ(activity().idle_for, 1h + 60s);
    EXPECT_TRUE(activity().spins);
}

TEST_F(NodeWorkTest, PythonsMainThreadNeedsNoInspection) {
    const auto runs_in = [](const std::string& function, int lines) {
        return [function, lines, line = 0](RankCounters& counters) mutable {
            main_thread_runs(10s)(counters);
            counters.python_main_stacks[kMainThread] =
                wire::parse_stack(function + std::to_string(++line % lines) + ")").frames;
        };
    };
    EXPECT_TRUE(is_work(runs_in("tokenise (train.py:1", 2)));
    pass(70s, runs_in("barrier (torch/distributed/distributed_c10d.py:1", 2));
    EXPECT_EQ(activity().idle_for, 60s);
}

TEST_F(NodeWorkTest, NativeStacksComeAfterAMinuteAndThenEverMoreRarely) {
    const Instant began = now_;
    std::vector<int> minutes;
    while (now_ < began + 2h) {
        pass(10s, main_thread_runs(10s));
        if (work_.needs_inspection(now_)) {
            minutes.push_back(static_cast<int>((now_ - began) / 1min));
            inspect({.computing_threads = {kMainThread}});
        }
    }
    EXPECT_THAT(minutes, ::testing::ElementsAre(1, 2, 4, 8, 16, 32, 62, 92));
    EXPECT_EQ(activity().since_work, 0s);
    pass(20s, main_thread_runs(0s));
    EXPECT_TRUE(work_.needs_inspection(now_)) << "a rank has fallen idle";
    work_.note_progress(0, now_);
    EXPECT_FALSE(work_.needs_inspection(now_ + 59s));
}

TEST_F(NodeWorkTest, AMoveThroughACollectiveCountsUntilTheNextInspection) {
    inspect({.has_moved = true});
    pass(10min, main_thread_runs(0s));
    EXPECT_EQ(activity().idle_for, 0s);
    now_ += 2s;
    inspect({});
    EXPECT_EQ(activity().idle_for, 2s) << "The time that an inspection takes is no work.";
    pass(60s, main_thread_runs(0s));
    EXPECT_EQ(activity().idle_for, 62s);
}

TEST_F(NodeWorkTest, WhatHasCountedAsWorkStaysWork) {
    pass(60s, main_thread_runs(10s));
    inspect({.computing_threads = {kMainThread}});
    pass(60s, main_thread_runs(10s));
    inspect({.waiting_threads = {kMainThread}});
    EXPECT_EQ(activity().idle_for, 0s);
}

TEST_F(NodeWorkTest, OnlyTheRankThatWorksIsReadAndTheOthersGetTheBenefitOfTheDoubt) {
    work_.on_counters(1, {}, now_);
    pass(100s, writes(1, 1'000'000, false));
    EXPECT_EQ(work_.lead().value_or(NodeWork::Lead{-1}).local_rank, 0);
    work_.forget_counters(0);
    EXPECT_FALSE(work_.activity(1, now_));
    pass(10s, writes(0, 0, false));
    EXPECT_FALSE(work_.lead());
    work_.on_counters(1, {}, now_);
    EXPECT_EQ(work_.activity(1, now_).value_or(wire::Activity()).idle_for, 10s);
}

// Each rank is given by its numbers of broadcasts and of all-reduces. Its pid is 100 plus its rank.
std::vector<std::string> ras_json(const std::vector<std::pair<int, int>>& ranks) {
    std::vector<std::string> lines{"{", R"(  "communicators": [)", "    {", R"(      "hash": "0xab",)"};
    for (int pid = 100; const auto& [broadcasts, all_reduces] : ranks) {
        lines.insert(lines.end(),
                     {R"(  "host": "10.0.0.1",)", R"(  "pid": )" + std::to_string(pid++) + ",",
                      R"(  "collective_counts": {)", R"(    "Broadcast": )" + std::to_string(broadcasts) + ",",
                      R"(    "AllReduce": )" + std::to_string(all_reduces), "  }"});
    }
    return lines;
}

TEST(CollectiveCounts, OnlyRisingCountsOfThisJobAreWork) {
    CollectiveCounts counts;
    EXPECT_FALSE(counts.on_answer(ras_json({{1, 5}, {1, 5}}), {100}, 2));
    EXPECT_TRUE(counts.on_answer(ras_json({{1, 6}, {1, 5}}), {100}, 2));
    EXPECT_FALSE(counts.on_answer(ras_json({{1, 5}}), {100}, 2)) << "a rank did not answer";
    EXPECT_FALSE(counts.on_answer(ras_json({{1, 6}, {1, 5}}), {100}, 2));
    EXPECT_FALSE(counts.on_answer(ras_json({{1, 9}, {1, 9}}), {55}, 2)) << "another job has the port";
}

TEST(CollectiveCounts, AreNoEvidenceUntilTheyHaveShownSteps) {
    CollectiveCounts counts;
    counts.on_answer(ras_json({{2, 1}, {2, 1}}), {100}, 2);
    EXPECT_FALSE(counts.has_steps());
    EXPECT_EQ(counts.state(), wire::Collectives::kUnknown);
    counts.on_answer(ras_json({{2, 2}, {2, 1}}), {100}, 2);
    EXPECT_EQ(counts.state(), wire::Collectives::kInOrder) << "A rank is behind.";
    EXPECT_TRUE(counts.on_answer(ras_json({{2, 6}, {2, 6}}), {100}, 2));
    EXPECT_TRUE(counts.has_steps());
    EXPECT_EQ(counts.state(), wire::Collectives::kInOrder);
}

TEST(CollectiveCounts, CommunicatorsThatRanksUseInOppositeOrderAreCrossed) {
    // Each communicator has the counts of all-reduces by pid.
    const auto state_after = [](const std::vector<std::map<int, int>>& communicators) {
        std::vector<std::string> lines;
        for (const std::map<int, int>& ranks : communicators) {
            lines.push_back(R"("hash": )" + std::to_string(lines.size()));
            for (const auto& [pid, count] : ranks) {
                lines.insert(lines.end(),
                             {R"("host": "h0",)", R"("pid": )" + std::to_string(pid), R"("collective_counts": {)",
                              R"("AllReduce": )" + std::to_string(count), "}"});
            }
        }
        CollectiveCounts counts;
        counts.on_answer(lines, {1}, 3);
        return counts.state();
    };
    using enum wire::Collectives;
    EXPECT_EQ(state_after({{{1, 11}, {2, 10}}, {{1, 10}, {2, 11}}}), kCrossed);
    EXPECT_EQ(state_after({{{1, 11}, {2, 10}}, {{1, 11}, {2, 10}}}), kInOrder);
    EXPECT_EQ(state_after({{{1, 11}, {2, 10}}, {{2, 11}, {3, 10}}}), kInOrder) << "all wait for the third rank";
    EXPECT_EQ(state_after({{{1, 11}, {2, 10}}, {{2, 11}, {3, 10}}, {{3, 11}, {1, 10}}}), kCrossed);
}

TEST(CollectiveCounts, TellARankThatIsBehindFromOneInAnotherCollective) {
    const auto state_after = [](const std::vector<std::pair<int, int>>& ranks) {
        CollectiveCounts counts;
        counts.on_answer(ras_json(ranks), {100}, 3);
        return counts.state();
    };
    EXPECT_EQ(state_after({{2, 9}, {1, 5}, {2, 5}}), wire::Collectives::kInOrder);
    EXPECT_EQ(state_after({{1, 6}, {2, 5}, {1, 6}}), wire::Collectives::kCrossed);
    EXPECT_EQ(state_after({{1, 5}, {1, 5}, {1, 5}, {1, 5}}), wire::Collectives::kShared);
}

}  // namespace
}  // namespace ddl::core
