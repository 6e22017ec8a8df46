// From snapshots of a rank's threads to what it waits for.
#include "core/hangs/rank_wait.hpp"

#include <gmock/gmock.h>

#include "support/stack_text.hpp"

namespace ddl::core {
namespace {

using enum wire::WaitKind;
using ::testing::ElementsAre;
using ::testing::IsEmpty;

const std::string kPackages = "/v/site-packages/";
const std::string kInAllReduce = "all_reduce (" + kPackages + "torch/distributed/distributed_c10d.py:5) < wrapper (" +
                                 kPackages + "torch/distributed/c10d_logger.py:8) < main (train.py:9)";
const std::string kInEvent = "wait (threading.py:3) < load (train.py:5) < main (train.py:9)";
const std::string kInMonitor = "monitor (train.py:2) < run (threading.py:9)";
const std::string kInStreamWait = "cudaStreamSynchronize (libcudart.so.13) < main (train.cpp:9)";

ThreadSnapshot python_thread(wire::WaitKind wait, const std::string& stack) {
    return {.wait = wait, .python = wire::parse_stack(stack).frames};
}

ThreadSnapshot native_thread(wire::WaitKind wait, const std::string& stack, const std::string& entry = "") {
    return {.wait = wait, .native = {wire::parse_stack(stack).frames, "", entry}};
}

// The threads get the ids 1, 2 and so on.
ProcessSnapshot process_with(std::vector<ThreadSnapshot> threads, int first_id = 1) {
    ProcessSnapshot process{std::move(threads)};
    for (ThreadSnapshot& thread : process.threads) {
        thread.id = first_id++;
        if (!thread.python.empty()) {
            process.python_threads.push_back(thread.python);
        }
    }
    return process;
}

RankWait wait_of(std::vector<ThreadSnapshot> threads, RankDevices devices = {}) {
    return find_rank_wait({{process_with(std::move(threads))}}, devices);
}

// The main thread has one of the stacks in each snapshot.
RankWait wait_over_time(const std::vector<std::string>& native_stacks) {
    std::vector<RankSnapshot> snapshots(native_stacks.size());
    std::ranges::transform(native_stacks, snapshots.begin(), [](const std::string& stack) {
        return RankSnapshot{process_with({native_thread(kUnknown, stack)})};
    });
    return find_rank_wait(snapshots, {});
}

TEST(RankWait, ACollectiveDependsOnlyOnRanksWhateverRunsBesideIt) {
    const RankWait wait = wait_of({python_thread(kTimer, kInAllReduce), python_thread(kSocket, kInMonitor)});
    EXPECT_EQ(wait.kind, kRanks);
    EXPECT_TRUE(wait.only_ranks_can_end);
    EXPECT_EQ(wire::call_chain(wait.place.frames),
              "all_reduce (" + kPackages + "torch/distributed/distributed_c10d.py:5) < main (train.py:9)");
}

TEST(RankWait, ALockIsADeadlockOnlyIfNoUnknownThreadCouldReleaseIt) {
    const ThreadSnapshot main = python_thread(kLock, kInEvent);
    EXPECT_TRUE(wait_of({main, python_thread(kLock, kInMonitor)}).only_ranks_can_end);
    EXPECT_EQ(wire::call_chain(wait_of({main}).place.frames), "load (train.py:5)");
    const ThreadSnapshot progress_bar =
        python_thread(kTimer, "run (" + kPackages + "tqdm/_monitor.py:6) < run (threading.py:9)");
    const ThreadSnapshot of_nccl = native_thread(kSocket, "poll (libc.so.6) < 0x12 (libnccl.so.2)", "0x12");
    EXPECT_TRUE(wait_of({main, progress_bar, of_nccl, {.name = "gloo_tcp_loop", .wait = kSocket}}).only_ranks_can_end);
    for (const ThreadSnapshot& unknown :
         {python_thread(kSocket, kInMonitor), ThreadSnapshot{0, "pt_data_worker", kSocket}}) {
        EXPECT_FALSE(wait_of({main, unknown}).only_ranks_can_end);
        EXPECT_EQ(wait_of({main, unknown}).kind, kSocket);
    }
    EXPECT_FALSE(wait_of({main, {}}).only_ranks_can_end) << "a thread runs";
}

TEST(RankWait, ALoaderWaitsForWhatItsWorkersWaitFor) {
    const std::string folder = kPackages + "torch/utils/data/";
    const ProcessSnapshot program = process_with({python_thread(
        kSocket, "get (queues.py:1) < _try_get_data (" + folder + "dataloader.py:7) < main (train.py:9)")});
    const std::string loop = "_worker_loop (" + folder + "_utils/worker.py:3)";
    const ProcessSnapshot idle = process_with({python_thread(kSocket, "get (queues.py:1) < " + loop)}, 10);
    for (const wire::WaitKind wait : {kLock, kSocket}) {
        const ProcessSnapshot loading = process_with({python_thread(wait, "__getitem__ (train.py:4) < " + loop)}, 20);
        const RankWait found = find_rank_wait({{program, idle, loading}}, {});
        EXPECT_EQ(found.kind, wait);
        EXPECT_EQ(found.only_ranks_can_end, wait == kLock);
    }
}

TEST(RankWait, TheWorkerThatALoaderWaitsForIsThePlace) {
    const std::string folder = kPackages + "torch/utils/data/";
    const std::string polls = "get (queues.py:1) < _try_get_data (" + folder + "dataloader.py:7)";
    const std::string loop = "_worker_loop (" + folder + "_utils/worker.py:3) < main (train.py:8)";
    const ProcessSnapshot idle = process_with({python_thread(kSocket, "get (queues.py:1) < " + loop)}, 10);
    const ProcessSnapshot stuck = process_with({python_thread(kLock, "decode (data.py:4) < " + loop)}, 20);
    const ProcessSnapshot direct = process_with({python_thread(kSocket, polls + " < main (train.py:9)")});
    const ProcessSnapshot prefetching =
        process_with({python_thread(kLock, "wait (threading.py:3) < get (queue.py:2) < main (train.py:9)"),
                      python_thread(kSocket, polls + " < prefetch (train.py:3) < run (threading.py:9)")});
    for (const ProcessSnapshot& program : {direct, prefetching}) {
        EXPECT_EQ(wire::call_chain(find_rank_wait({{program, idle, stuck}}, {}).place.frames), "decode (data.py:4)");
        EXPECT_EQ(find_rank_wait({{program, idle}}, {}).place.frames.back().line, 9);
    }
}

TEST(RankWait, ThePlaceIsNoLoggerAndTheLoggerKeepsTheWaitOpen) {
    const RankWait wait =
        wait_of({native_thread(kLock, "futex (kernel) < pthread_cond_wait (libc.so.6) < next_batch (train.cpp:9)"),
                 native_thread(kTimer, "sleep (libc.so.6) < write_logs (train.cpp:3)", "write_logs")});
    EXPECT_EQ(wait.place.frames.back().function, "next_batch");
    EXPECT_EQ(wait.open_wait.value_or(wire::OpenWait()).place.thread, "thread write_logs");
}

TEST(RankWait, APlaceInLibraryCodeIsStillOfUse) {
    const std::string started = " < Thread.run (threading.py:1) < Thread._bootstrap (threading.py:2)";
    const RankWait exiting =
        wait_of({python_thread(kLock,
                               "Thread.join (threading.py:5) < Queue._finalize_join (queues.py:7) < "
                               "Finalize.__call__ (util.py:3) < _exit_function (util.py:9)"),
                 python_thread(kLock, "_send (connection.py:4) < Queue._feed (queues.py:2)" + started)});
    EXPECT_EQ(wire::call_chain(exiting.place.frames), "Queue._finalize_join (queues.py:7)");
    const RankWait saving =
        wait_of({python_thread(kLock, "wait (threading.py:3) < result (_base.py:4) < main (train.py:9)"),
                 python_thread(kLock, "gather_object (" + kPackages + "torch/distributed/distributed_c10d.py:5) < " +
                                          "run (thread.py:8) < _worker (thread.py:9)" + started)});
    ASSERT_EQ(saving.place.frames.size(), 2U);
    EXPECT_EQ(saving.place.frames.front().function, "gather_object");
    EXPECT_EQ(saving.place.frames.back().function, "main");
}

TEST(RankWait, AHandlerCanEndAWaitForALockButNoCollective) {
    for (const std::string& stack : {kInEvent, kInAllReduce}) {
        ProcessSnapshot process = process_with({python_thread(kLock, stack)});
        process.has_own_handler = true;
        EXPECT_EQ(find_rank_wait({{process}}, {}).only_ranks_can_end, stack == kInAllReduce);
    }
}

TEST(RankWait, ASuspendedProcessOrASharedSemaphoreLeavesTheWaitOpen) {
    EXPECT_FALSE(wait_of({python_thread(kSuspended, kInAllReduce)}).only_ranks_can_end);
    EXPECT_FALSE(wait_of({python_thread(kShared, kInEvent)}).only_ranks_can_end);
}

TEST(RankWait, AThreadBesideACollectiveIsReportedIfItCouldCallOne) {
    const ThreadSnapshot main = python_thread(kLock, kInAllReduce);
    const RankWait wait = wait_of({main, python_thread(kTimer, kInMonitor), python_thread(kSocket, kInMonitor)});
    EXPECT_EQ(wait.open_wait.value_or(wire::OpenWait()).kind, kSocket);
    EXPECT_FALSE(wait_of({main, {0, "tokio", kSocket}}).open_wait);
}

TEST(RankWait, ALockIsADeadlockOnlyBesideAnIdleGpu) {
    for (const GpuState gpu : {GpuState::kIdle, GpuState::kBusy, GpuState::kUnread}) {
        EXPECT_EQ(wait_of({python_thread(kLock, kInEvent)}, {gpu, true}).only_ranks_can_end, gpu == GpuState::kIdle);
    }
}

TEST(RankWait, AWaitForTheGpuIsADeadlockOnlyWithNcclAndAReading) {
    const ThreadSnapshot main = native_thread(kUnknown, kInStreamWait);
    EXPECT_TRUE(wait_of({main}, {GpuState::kBusy, true}).only_ranks_can_end);
    EXPECT_FALSE(wait_of({main}, {GpuState::kBusy, false}).only_ranks_can_end);
    EXPECT_FALSE(wait_of({main}, {GpuState::kUnread, true}).only_ranks_can_end);
    EXPECT_EQ(wait_of({python_thread(kUnknown, kInAllReduce)}, {GpuState::kBusy, true}).kind, kGpu);
    EXPECT_EQ(wait_of({python_thread(kLock, kInAllReduce)}, {GpuState::kIdle, true}).kind, kRanks);
}

TEST(RankWait, AGlooCollectiveBesideAnUnreadGpuIsNoWaitForThatGpu) {
    const RankWait wait = wait_of({python_thread(kLock, kInAllReduce)}, {GpuState::kUnread, false});
    EXPECT_EQ(wait.kind, kRanks);
    EXPECT_FALSE(wait.only_ranks_can_end);
}

TEST(RankWait, SomeWaitsOnlyLookLikeADeadlock) {
    EXPECT_FALSE(wait_of({python_thread(kFile, kInAllReduce)}).only_ranks_can_end);
    EXPECT_FALSE(wait_of({native_thread(kUnknown, "PMPI_File_write_all (libmpi.so.40) < main (train.cpp:9)")})
                     .only_ranks_can_end);
    const ThreadSnapshot backward =
        python_thread(kLock, "_engine_run_backward (torch/autograd/graph.py:8) < main (a.py:2)");
    EXPECT_TRUE(wait_of({backward, {0, "pt_autograd_0", kLock}, {0, "python", kTimer}}).only_ranks_can_end);
    EXPECT_FALSE(wait_of({backward, {0, "pt_autograd_0", kSocket}}).only_ranks_can_end);
    const RankWait saving =
        wait_of({python_thread(kLock, "wait (" + kPackages + "ddlaunch/_snapshots.py:7) < main (train.py:9)")});
    EXPECT_EQ(saving.kind, kSnapshots);
    EXPECT_FALSE(saving.only_ranks_can_end);
    EXPECT_FALSE(wait_of({python_thread(kLock, "finish (" + kPackages + "wandb/sdk/run.py:7) < main (train.py:9)")})
                     .only_ranks_can_end);
    EXPECT_FALSE(wait_of({native_thread(kSocket, "c10d::TCPStore::wait (libtorch_cpu.so) < main (train.cpp:9)")})
                     .only_ranks_can_end);
}

TEST(RankWait, ADebuggerCountsOnlyAtItsPrompt) {
    EXPECT_EQ(wait_of({python_thread(kLock, "cmdloop (cmd.py:1) < dispatch_line (bdb.py:2) < main (train.py:9)")}).kind,
              kDebugger);
    EXPECT_EQ(wait_of({python_thread(kLock, kInEvent + " < run (bdb.py:5) < main (pdb.py:9)")}).kind, kLock);
    EXPECT_EQ(wait_of({native_thread(kDebugger, "main (train.cpp:9)")}).kind, kDebugger);
}

TEST(RankWait, ThreadsThatSpinInAWaitDoNotCompute) {
    const RankWait wait = wait_of({native_thread(kUnknown, kInStreamWait),
                                   native_thread(kUnknown, "sched_yield (libc.so.6) < 0x12 (libnccl.so.2)", "0x12"),
                                   native_thread(kUnknown, "decode (train.cpp:3)", "decode"),
                                   {}});
    EXPECT_THAT(wait.waiting_threads, ElementsAre(1, 2));
    EXPECT_THAT(wait.computing_threads, ElementsAre(3));
}

TEST(RankWait, ALoopThatPollsIsAWaitAlsoBetweenItsCalls) {
    const std::string query = "cudaStreamQuery (libcudart.so.13) < await (train.cpp:4)";
    const RankWait polls =
        wait_over_time({query, "sched_yield (libc.so.6) < await (train.cpp:6)", "await (train.cpp:5)"});
    EXPECT_THAT(polls.computing_threads, IsEmpty());
    EXPECT_FALSE(polls.has_moved);
    EXPECT_NE(wire::call_chain(polls.place.frames).find("cudaStreamQuery"), std::string::npos);
    EXPECT_THAT(wait_over_time({query, "decode (train.cpp:3)"}).computing_threads, ElementsAre(1));
}

TEST(RankWait, ARankThatLeavesABlockingWaitHasMoved) {
    EXPECT_TRUE(wait_over_time({kInStreamWait, "main (train.cpp:12)"}).has_moved);
    EXPECT_TRUE(wait_over_time({kInStreamWait, "MPI_Barrier (libmpi.so.40) < main (train.cpp:12)"}).has_moved);
    EXPECT_FALSE(wait_over_time({"", "cudaStreamSynchronize (libcudart.so.13)", kInStreamWait}).has_moved)
        << "cut short";
}

TEST(RankWait, AThreadThatCouldNotBeReadOnceHasNotMoved) {
    const ThreadSnapshot logger = native_thread(kTimer, "sleep (libc.so.6) < write_logs (train.cpp:3)", "write_logs");
    const RankSnapshot unread{process_with({{}, logger})};
    const RankSnapshot read{process_with({native_thread(kUnknown, kInStreamWait), logger})};
    EXPECT_FALSE(find_rank_wait({unread, read, read}, {}).has_moved);
}

}  // namespace
}  // namespace ddl::core
