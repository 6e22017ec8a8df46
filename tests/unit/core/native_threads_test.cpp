// Which thread of a native program matters, and what NCCL's RAS service says.
#include <gmock/gmock.h>

#include "core/hangs/ras_report.hpp"
#include "core/stacks/threads.hpp"
#include "core/stacks/waits.hpp"
#include "support/stack_text.hpp"

namespace ddl::core {
namespace {

using ::testing::ElementsAre;
using ::testing::IsEmpty;

wire::Stack thread(const std::string& name, std::string_view frames) {
    wire::Stack stack = wire::parse_stack(frames);
    stack.thread = name;
    return stack;
}

wire::Stack joins() {
    return thread("", "futex (kernel) < main (a.cpp:9)");
}
wire::Stack reduces(const std::string& name = "train") {
    return thread(name, "cudaMemcpy (a.out) < train (a.cpp:5)");
}
wire::Stack loads(const std::string& name = "train") {
    return thread(name, "read (libc.so.6) < load (a.cpp:2) < train (a.cpp:4)");
}
wire::Stack logs() {
    return thread("log", "sleep (libc.so.6) < log (a.cpp:7)");
}

wire::Stack chosen_for(int rank, const std::vector<wire::Trace>& traces) {
    std::vector<wire::Stack> found;
    for (const wire::Trace& trace : one_thread_per_rank(traces)) {
        found.insert(found.end(), std::ranges::count(trace.ranks, rank), trace.stack);
    }
    EXPECT_EQ(found.size(), 1U);
    return found.at(0);
}

TEST(ThreadChoice, IsTheTrainerBesideAJoinAndALogger) {
    const std::vector<wire::Trace> traces{{{0, 1}, joins()}, {{0, 1}, logs()}, {{0}, reduces()}, {{1}, loads()}};
    EXPECT_EQ(chosen_for(0, traces), reduces());
    EXPECT_EQ(chosen_for(1, traces), loads());
    EXPECT_EQ(without_common_threads(traces).size(), 2U);
}

TEST(ThreadChoice, IsTheOneGpusThreadThatDoesNotWait) {
    const std::vector<wire::Trace> traces{{{0, 1}, joins()}, {{0, 1}, reduces()}, {{1}, loads()}};
    EXPECT_EQ(chosen_for(0, traces), reduces());
    EXPECT_EQ(chosen_for(1, traces), loads());
}

TEST(ThreadChoice, IsNeitherABusyLoaderNorAThreadAtABarrier) {
    const wire::Stack meets = thread("train", "futex (kernel) < pthread_barrier_wait (libc.so.6) < train (a.cpp:3)");
    EXPECT_EQ(chosen_for(1, {{{0, 1}, reduces()}, {{1}, loads("loader")}, {{1}, meets}}), reduces());
}

TEST(ThreadChoice, IsAThreadThatLacksItsBatchButNotAnIdleMemberOfThePool) {
    const wire::Stack waits = thread("pool", "cudaMemcpy (a.out) < train (a.cpp:5) < pool (a.cpp:20)");
    const wire::Stack starves = thread("pool", "futex (kernel) < pop (a.cpp:3) < train (a.cpp:4) < pool (a.cpp:20)");
    const wire::Stack idles = thread("pool", "futex (kernel) < pop (a.cpp:3) < pool (a.cpp:19)");
    EXPECT_EQ(chosen_for(0, {{{0}, waits}, {{0}, starves}}), starves);
    EXPECT_EQ(chosen_for(0, {{{0}, waits}, {{0}, idles}}), waits);
    EXPECT_EQ(chosen_for(1, {{{0, 1}, waits}, {{1}, idles}}), idles) << "only this rank has a thread there";
}

TEST(ThreadChoice, IsNotAProgressThreadThatAlwaysWaits) {
    EXPECT_EQ(chosen_for(1, {{{0, 1}, reduces("progress")}, {{0}, reduces("")}, {{1}, loads("")}}), loads(""));
}

TEST(ThreadChoice, IsAGpusThreadInADeadlock) {
    const wire::Stack locks = thread("train", "futex (kernel) < pthread_mutex_lock (libc.so.6) < train (a.cpp:3)");
    EXPECT_EQ(chosen_for(1, {{{0, 1}, reduces()}, {{1}, locks}}), locks);
}

TEST(ThreadChoice, IsNotTheLoggerOfOneRankWhereAllAreStuck) {
    EXPECT_EQ(chosen_for(0, {{{0}, logs()}, {{0, 1, 2}, joins()}}), joins());
}

TEST(ThreadChoice, IsTheOnlyThreadThatPythonsMainThreadCanBeJoining) {
    const wire::Stack waits = thread("", "barrier (torch/distributed/distributed_c10d.py:5) < main (train.py:9)");
    const wire::Stack main = thread("", "join (threading.py:3) < main (train.py:8)");
    const wire::Stack saves = thread("save", "save (train.py:2) < run (threading.py:9)");
    const wire::Stack monitors = thread("monitor", "monitor (train.py:4) < run (threading.py:9)");
    EXPECT_EQ(chosen_for(1, {{{0}, waits}, {{1}, main}, {{1}, saves}}), saves);
    EXPECT_EQ(chosen_for(1, {{{0}, waits}, {{1}, main}, {{1}, monitors}, {{1}, saves}}), main);
}

TEST(ThreadChoice, KeepsAllWhereNoRankDiffers) {
    EXPECT_EQ(without_common_threads({{{0, 1}, joins()}, {{0, 1}, loads()}, {{}, {}, "tables"}}).size(), 3U);
    EXPECT_EQ(chosen_for(0, {{{0}, joins()}, {{0}, loads()}}), loads());
}

TEST(ThreadChoice, KeepsTheMainThreadAndTheLikeliest) {
    std::vector stacks{joins(), logs(), reduces(), loads()};
    keep_likeliest_threads(stacks, 3);
    EXPECT_THAT(stacks, ElementsAre(joins(), loads(), reduces()));
}

TEST(LibraryThreads, AreKnownByWhereTheyBegan) {
    EXPECT_TRUE(is_library_thread(thread("0x12", "poll (libc.so.6) < 0x12 (libnccl.so.2)")));
    EXPECT_TRUE(
        is_library_thread(thread("gloo::transport::tcp::Loop::run", "gloo::transport::tcp::Loop::run (a.out)")));
    EXPECT_FALSE(is_library_thread(thread("train", "ncclGroupEnd (libnccl.so.2) < train (a.out)")));
}

TEST(NativeWaits, EndAtTheCallThatTheProgramMade) {
    wire::Frames frames =
        wire::parse_stack("poll (libc.so.6) < 0x7 (libmpi.so.40) < PMPI_Wait (libmpi.so.40) < f (a.c:2)").frames;
    ASSERT_TRUE(drop_frames_inside_wait(frames));
    EXPECT_EQ(wire::stack_text({frames}), "PMPI_Wait (libmpi.so.40) < f (a.c:2)");
    frames = loads().frames;
    EXPECT_FALSE(drop_frames_inside_wait(frames));
}

std::string native_wait(const std::string& name, std::string_view frames) {
    wire::Stack stack = thread(name, frames);
    drop_frames_inside_wait(stack.frames);
    return wire::stack_text({wait_below_python(stack)});
}

TEST(NativeWaits, OfPythonAreSeenInItsNativeFrames) {
    EXPECT_EQ(native_wait("", "sched_yield (libc.so.6) < 0x7 (libcuda.so.570.86)"), "... (libcuda.so.570.86)");
    EXPECT_EQ(native_wait("", "ioctl (libc.so.6) < 0x7 (libhsa-runtime64.so)"), "... (libhsa-runtime64.so)");
    EXPECT_EQ(native_wait("train", "cudaLaunchKernel (a.so) < 0x7 (python3.11)"), "cudaLaunchKernel (a.so)");
    EXPECT_EQ(native_wait("watchdog", "cudaEventQuery (a.so) < watchdog (a.so)"), "");
    EXPECT_EQ(native_wait("", "read (libc.so.6) < 0x7 (python3.11) < c10d::Reducer::run_comm_hook (a.so)"), "");
}

TEST(ThreadChoice, DoesNotGoByTheNameOfAUsersFunction) {
    const wire::Stack starves = thread("train", "futex (kernel) < next_carrier (a.cpp:2) < train (a.cpp:3)");
    EXPECT_EQ(chosen_for(1, {{{0, 1}, reduces()}, {{1}, starves}}), starves);
}

std::vector<RasProcess> lagging(std::string_view table) {
    return lagging_processes(
        lines_of_ras_answer("  Communicator ranks have different AllReduce operation counts\n" + std::string(table)));
}

TEST(RasReport, NamesThoseWithTheLowestCount) {
    EXPECT_THAT(lagging("  6 ranks have launched up to operation 20\n  2 ranks have launched up to operation 19\n"
                        "  Rank 1 -- GPU 1 managed by process 81 on node 10.0.0.1\n"
                        "  Rank 5 -- GPU 1 managed by process 82 on node 10.0.0.2\n"),
                ElementsAre(RasProcess{"10.0.0.1", 81}, RasProcess{"10.0.0.2", 82}));
    EXPECT_THAT(lagging("  Rank 0 has launched up to operation 1 -- GPU 0 managed by process 7 on node ::1\n"
                        "  Rank 1 has not launched any operations -- GPU 1 managed by process 8 on node ::1\n"),
                ElementsAre(RasProcess{"::1", 8}));
}

TEST(RasReport, DoesNotNameWhoIsAheadOrInAnotherTable) {
    EXPECT_THAT(lagging("  3 ranks have launched up to operation 4\n"
                        "  Rank 2 has launched up to operation 5 -- GPU 0 managed by process 7 on node 10.0.0.1\n"
                        "#0-1 (5e1f) MISMATCH\n  Rank 3 -- GPU 0 managed by process 9 on node 10.0.0.1\n"),
                IsEmpty());
}

TEST(RasAddress, IsReadAsNcclReadsIt) {
    EXPECT_EQ(parse_ras_address("").host, "localhost");
    EXPECT_EQ(parse_ras_address("[::1]:29000").host, "::1");
    EXPECT_EQ(parse_ras_address("h0:29000").port, 29000);
}

}  // namespace
}  // namespace ddl::core
