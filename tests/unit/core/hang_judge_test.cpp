// From the ranks' activity to the verdict on a job.
#include "core/hangs/hang_judge.hpp"

#include <gmock/gmock.h>

#include "core/hangs/places.hpp"
#include "support/stack_text.hpp"

namespace ddl::core {
namespace {

using namespace std::chrono_literals;
using enum wire::WaitKind;
using ::testing::ElementsAre;
using ::testing::HasSubstr;

constexpr const char* kAtBarrier = "barrier (distributed_c10d.py:9) < main (train.py:7)";
constexpr const char* kAtAllReduce = "all_reduce (distributed_c10d.py:5) < main (train.py:8)";

wire::RankStatus idle_rank(wire::WaitKind wait, bool only_ranks_can_end, const char* place) {
    return {.state = wire::RankState::kRunning,
            .activity = {{70s, 70s, wait, only_ranks_can_end, false, false, {}, {}, wire::parse_stack(place)}}};
}

wire::RankStatus in_collective(const char* place = kAtBarrier) {
    return idle_rank(kRanks, true, place);
}

wire::RankStatus on_gpu(wire::Collectives collectives = wire::Collectives::kInOrder) {
    wire::RankStatus rank = idle_rank(kGpu, true, kAtBarrier);
    rank.activity->collectives = collectives;
    return rank;
}

wire::RankStatus loading(wire::WaitKind wait) {
    wire::RankStatus rank = idle_rank(wait, wait == kLock, "load (train.py:5)");
    rank.activity->open_wait = wait == kLock ? std::nullopt : std::optional(wire::OpenWait{wait});
    return rank;
}

// Each rank has a node of its own.
wire::JobStatus job_with(std::vector<wire::RankStatus> ranks) {
    wire::JobStatus job{.state = wire::JobState::kRunning};
    for (int number = 0; wire::RankStatus & rank : ranks) {
        rank.rank = number;
        job.nodes.push_back({.answered = true, .group_rank = number++, .ranks = {rank}});
    }
    return job;
}

HangVerdict judged(std::vector<wire::RankStatus> ranks) {
    return judge_hang(job_with(std::move(ranks)), kRecentWork);
}

TEST(HangJudge, AJobIsDeadlockedIfOnlyItsOwnRanksCouldWakeIt) {
    const HangVerdict lock = judged({in_collective(), loading(kLock)});
    EXPECT_EQ(lock.state, JobWork::kDeadlocked);
    EXPECT_THAT(lock.ranks, ElementsAre(1));
    EXPECT_EQ(lock.places, "rank 1 is in load (train.py:5)");

    const HangVerdict mismatch = judged({in_collective(), in_collective(kAtAllReduce), in_collective()});
    EXPECT_EQ(mismatch.state, JobWork::kDeadlocked);
    EXPECT_EQ(mismatch.summary, "the ranks wait in different collectives");
    EXPECT_THAT(mismatch.places,
                ::testing::MatchesRegex("rank 1 is in all_reduce .*, and ranks 0,2 are in barrier .*"));

    const HangVerdict left = judged({in_collective(), {.state = wire::RankState::kFinished}});
    EXPECT_EQ(left.state, JobWork::kDeadlocked);
    EXPECT_EQ(left.summary, "rank 1 has exited");
}

TEST(HangJudge, OneOpenWaitKeepsTheJobOpen) {
    for (const wire::WaitKind wait : {kSocket, kTimer, kConsole, kFile, kSignal, kShared}) {
        const HangVerdict verdict = judged({in_collective(), loading(wait), in_collective()});
        EXPECT_EQ(verdict.state, JobWork::kWaitsOutside);
        EXPECT_THAT(verdict.ranks, ElementsAre(1));
        EXPECT_THAT(verdict.outlook, HasSubstr("because a thread of rank 1 waits for"));
    }
}

TEST(HangJudge, ACollectiveMayWaitForAProcessOutsideTheJob) {
    EXPECT_EQ(judged({in_collective()}).state, JobWork::kWaitsOutside);
    EXPECT_EQ(judged({on_gpu(wire::Collectives::kShared), loading(kLock)}).state, JobWork::kWaitsOutside);
}

TEST(HangJudge, AConnectionThatNoOtherRankHasLeadsOutOfTheJob) {
    wire::RankStatus connected = in_collective();
    connected.activity->peers_hash = 4711;
    EXPECT_EQ(judged({connected, connected}).state, JobWork::kDeadlocked);
    EXPECT_THAT(judged({connected, in_collective()}).outlook, HasSubstr("connected to a process outside"));
}

TEST(HangJudge, AThreadBesideACollectiveCountsIfItCouldFeedAWaitingRank) {
    const auto beside = [](wire::WaitKind kind, const std::string& call) {
        wire::RankStatus feeding = in_collective();
        feeding.activity->open_wait = {kind, {wire::parse_stack("ask (train.py:3)").frames, "", "thread feed"}};
        return judged({feeding, in_collective((call + " (torch/distributed/distributed_c10d.py:5)").c_str())});
    };
    EXPECT_THAT(beside(kSocket, "recv").outlook,
                HasSubstr("because thread feed of rank 0 waits for a socket or a pipe in ask (train.py:3)"));
    EXPECT_EQ(beside(kTimer, "recv").state, JobWork::kWaitsOutside);
    EXPECT_EQ(beside(kSocket, "broadcast").state, JobWork::kWaitsOutside);
    EXPECT_EQ(beside(kTimer, "broadcast").state, JobWork::kDeadlocked);
    EXPECT_EQ(beside(kSocket, "all_reduce").state, JobWork::kDeadlocked);
}

TEST(HangJudge, SuspendedRanksMayBeResumed) {
    wire::RankStatus stopped = in_collective();
    stopped.state = wire::RankState::kStopped;
    EXPECT_EQ(judged({in_collective(), stopped}).state, JobWork::kWaitsOutside);
    EXPECT_EQ(judged({stopped, stopped}).summary, "every rank is suspended");
}

TEST(HangJudge, QuotesTheErrorOfTheStuckRank) {
    wire::RankStatus failed = loading(kLock);
    failed.activity->error = "ValueError: bad shard";
    EXPECT_THAT(judged({in_collective(), failed}).places, HasSubstr("and it has printed \"ValueError: bad shard\""));
}

TEST(HangJudge, PlacesAreChosenByComparingAllRanks) {
    wire::Stack logger = wire::parse_stack("poll (libc.so.6) < write_logs (train.cpp:3)");
    logger.thread = "write_logs";
    wire::RankStatus waiting = in_collective();
    waiting.activity->threads = {wire::parse_stack("MPI_Barrier (libmpi.so.40) < main (train.cpp:9)"), logger};
    wire::RankStatus stuck = loading(kLock);
    stuck.activity->threads = {wire::parse_stack("futex (kernel) < next_batch (train.cpp:5)"), logger};
    wire::JobStatus job = job_with({waiting, stuck});
    choose_places(job);
    EXPECT_EQ(judge_hang(job, kRecentWork).places, "rank 1 is in next_batch at train.cpp:5");
}

TEST(HangJudge, RanksThatAllWaitForTheirGpusAreDeadlockedOnlyIfTheirCollectivesAreCrossed) {
    EXPECT_THAT(judged({on_gpu(), on_gpu()}).outlook, HasSubstr("because a long kernel"));
    EXPECT_EQ(judged({on_gpu(wire::Collectives::kCrossed), on_gpu()}).state, JobWork::kDeadlocked);
    EXPECT_EQ(judged({on_gpu(), loading(kLock)}).state, JobWork::kDeadlocked);
    EXPECT_EQ(judged({on_gpu(), in_collective(kAtAllReduce)}).state, JobWork::kDeadlocked) << "one has left the loop";
}

TEST(HangJudge, GpusThatNothingTellsOfMayWork) {
    wire::RankStatus rank = on_gpu(wire::Collectives::kUnknown);
    EXPECT_EQ(judged({rank, rank}).state, JobWork::kUnknown);
    rank.activity->is_gpu_read = true;
    EXPECT_EQ(judged({rank, rank}).state, JobWork::kWaitsOutside);
}

TEST(HangJudge, RanksThatSpinInOneCallMayBeTransferring) {
    wire::RankStatus rank = in_collective();
    rank.activity->spins = true;
    EXPECT_EQ(judged({rank, rank}).state, JobWork::kWaitsOutside);
    const auto beside = [&rank](const char* call) {
        wire::RankStatus other = rank;
        other.activity->place = wire::parse_stack(call);
        return judged({rank, other}).state;
    };
    EXPECT_EQ(beside("PMPI_Recv (libmpi.so.40)"), JobWork::kWaitsOutside);
    EXPECT_EQ(beside("PMPI_Allreduce (libmpi.so.40)"), JobWork::kDeadlocked);
    rank.activity->wait = kRendezvous;
    EXPECT_EQ(judged({rank, rank}).state, JobWork::kWaitsOutside) << "they may wait for a further process";
    EXPECT_THAT(judged({rank, rank}).summary, HasSubstr("SLURM_PROCID"));
}

TEST(HangJudge, OneWorkingRankIsEnoughAndItsNodeBecomesTheWitness) {
    wire::RankStatus working = loading(kLock);
    working.activity->since_work = working.activity->idle_for = 3s;
    const wire::JobStatus job = job_with({in_collective(), working});
    EXPECT_EQ(judge_hang(job, kRecentWork).state, JobWork::kWorking);
    EXPECT_THAT(judge_hang(job, kRecentWork).ranks, ElementsAre(1));
    EXPECT_EQ(choose_witness(job), 1U);
    EXPECT_EQ(choose_witness(job_with({in_collective(), loading(kLock)})), std::nullopt);
}

TEST(HangJudge, MissingEvidenceIsNoHang) {
    wire::RankStatus may_compute = loading(kLock);
    may_compute.activity->idle_for = 0s;
    EXPECT_EQ(judged({in_collective(), may_compute}).state, JobWork::kUnknown);
    EXPECT_THAT(judged({in_collective(), may_compute}).ranks, ElementsAre());
    EXPECT_EQ(judged({loading(kLock), {.state = wire::RankState::kRunning}}).state, JobWork::kUnknown) << "no activity";
    wire::JobStatus job = job_with({in_collective(), loading(kLock)});
    job.nodes.push_back({.answered = false, .group_rank = 2});
    EXPECT_EQ(judge_hang(job, kRecentWork).state, JobWork::kUnknown);
    job.nodes.back().group_rank = -1;
    EXPECT_EQ(judge_hang(job, kRecentWork).state, JobWork::kDeadlocked) << "a spare holds up nobody";
}

TEST(HangJudge, ARankInADebuggerIsNotHung) {
    const HangVerdict verdict = judged({loading(kDebugger), in_collective()});
    EXPECT_EQ(verdict.state, JobWork::kInDebugger);
    EXPECT_EQ(verdict.summary, "rank 0 is in a debugger");
}

}  // namespace
}  // namespace ddl::core
