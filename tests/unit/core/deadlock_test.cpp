// Which rank a collective that timed out had waited for.
#include "core/stacks/deadlock.hpp"

#include <optional>
#include <string>
#include <vector>

#include <gmock/gmock.h>

#include "core/rounds/first_cause.hpp"
#include "core/stacks/threads.hpp"
#include "core/stacks/traces.hpp"
#include "core/stacks/waits.hpp"

#include "restart_policy_harness.hpp"
#include "support/stack_text.hpp"

namespace ddl::core {
namespace {

constexpr const char* kTimedOut = "RuntimeError: Timed out waiting 2000ms for recv operation to complete";
constexpr const char* kClosed = "RuntimeError: Connection closed by peer [127.0.0.1]:7";
constexpr const char* kLoads = "(Python stack): load (train.py:5) < main (train.py:9)";
constexpr const char* kReduces =
    "(Python stack): all_reduce (torch/distributed/distributed_c10d.py:2501) < main (train.py:8)";
constexpr const char* kPolls = "(state from /proc): train, state S, in poll";

wire::Death saying(int rank, const std::string& error) {
    wire::Death death = core::death(wire::DeathKind::kExited, 1);
    death.rank = rank;
    death.stderr_tail = {error};
    return death;
}

wire::Death left(int rank) {
    wire::Death death = core::death(wire::DeathKind::kExited, 0);
    death.rank = rank;
    return death;
}

wire::Death in_ring(int rank) {
    wire::Death death = saying(rank, "  File \"/x/train.py\", line 8, in main");
    death.stderr_tail.insert(death.stderr_tail.end(),
                             {"    ring.reduce(x)", "  File \"/x/ring.py\", line 50, in reduce",
                              "    raise RuntimeError(\"late\")", kTimedOut});
    return death;
}

wire::Death late(int rank) {
    wire::Death death = core::death(wire::DeathKind::kHung, SIGABRT, "load (train.py:5)");
    death.rank = rank;
    return death;
}

wire::Death silence() {
    wire::Death death;
    death.kind = wire::DeathKind::kHung;
    return death;
}

struct DeadlockRow {
    const char* name;
    std::vector<wire::Death> deaths;
    std::vector<wire::Trace> traces;
    std::optional<int> stuck;
};

TEST(Deadlock, IsTheFaultOfWhoNeverCame) {
    const std::vector<DeadlockRow> rows = {
        {"among many who wait",
         {saying(0, kTimedOut)},
         {{{1, 3}, wire::parse_stack(kReduces)}, {{2}, wire::parse_stack(kLoads)}},
         2},
        {"by numbers alone",
         {saying(0, kTimedOut)},
         {{{1, 3}, wire::parse_stack(kPolls)}, {{2}, wire::parse_stack(kLoads)}},
         2},
        {"the only one left", {saying(0, kTimedOut), saying(1, kClosed)}, {{{2}, wire::parse_stack(kLoads)}}, 2},
        {"a peer of who timed out spoke first",
         {saying(0, kClosed), saying(1, kTimedOut)},
         {{{2}, wire::parse_stack(kLoads)}},
         2},
        {"one of two", {saying(0, kTimedOut)}, {{{1}, wire::parse_stack(kLoads)}}, 1},
        {"those that gave up meanwhile do not count",
         {saying(0, kTimedOut), saying(3, kClosed)},
         {{{3}, wire::parse_stack("(Python stack): print_exception (traceback.py:1)")},
          {{2}, wire::parse_stack(kLoads)}},
         2},
        {"the other waits in backward()",
         {silence()},
         {{{0},
           wire::parse_stack(
               "(Python stack): _engine_run_backward (torch/autograd/graph.py:8) < backward (_tensor.py:6)")},
          {{1}, wire::parse_stack(kLoads)}},
         1},
        {"one is stuck in a hook that backward() calls",
         {silence()},
         {{{0},
           wire::parse_stack("(Python stack): load (train.py:5) < _engine_run_backward (torch/autograd/graph.py:8)")},
          {{1}, wire::parse_stack("(Python stack): _engine_run_backward (torch/autograd/graph.py:8)")}},
         0},
        {"all wait", {saying(0, kTimedOut)}, {{{1, 2, 3}, wire::parse_stack(kReduces)}}, std::nullopt},
        {"two stand out alike",
         {saying(0, kTimedOut)},
         {{{1}, wire::parse_stack(kLoads)}, {{2}, wire::parse_stack("(Python stack): save (train.py:7)")}},
         std::nullopt},
        {"most are elsewhere", {saying(0, kTimedOut)}, {{{1, 2, 3}, wire::parse_stack(kLoads)}}, std::nullopt},
        {"nobody was looked at", {saying(0, kTimedOut)}, {}, std::nullopt},
        {"NCCL's service alone", {saying(0, kTimedOut)}, {{{}, {}, "NCCL's RAS service: all is well"}}, std::nullopt},
        {"the cause is known",
         {saying(0, "KeyError: 'lr'"), saying(1, kTimedOut)},
         {{{2}, wire::parse_stack(kLoads)}},
         std::nullopt},
        {"a lost connection, and a rank that runs on", {saying(0, kClosed)}, {{{2}, wire::parse_stack(kLoads)}}, 2},
        {"a lost connection that an exit explains",
         {left(1), saying(0, kClosed)},
         {{{2}, wire::parse_stack(kLoads)}},
         std::nullopt},
        {"though one had left early",
         {left(3), saying(0, kTimedOut)},
         {{{1}, wire::parse_stack(kReduces)}, {{2}, wire::parse_stack(kLoads)}},
         2},
        {"where the others gave up is no known library",
         {in_ring(0), in_ring(3)},
         {{{1}, wire::parse_stack(kLoads)},
          {{2}, wire::parse_stack("(Python stack): Ring.reduce (ring.py:48) < main (train.py:8)")}},
         1},
        {"a silent job", {silence()}, {{{1, 3}, wire::parse_stack(kReduces)}, {{2}, wire::parse_stack(kLoads)}}, 2},
        {"a silent job in which nobody is known to wait",
         {silence()},
         {{{1, 3}, wire::parse_stack(kPolls)}, {{2}, wire::parse_stack(kLoads)}},
         std::nullopt},
        {"NCCL's counts where all stand in one place",
         {silence()},
         {{{0, 1, 2}, wire::parse_stack(kLoads)}, {{}, {}, "tables", {1}}},
         1},
        {"NCCL's counts where all wait",
         {silence()},
         {{{0, 1, 2}, wire::parse_stack("cudaMemcpy (a.out) < load (train.py:5)")}, {{}, {}, "tables", {2}}},
         2},
        {"NCCL's counts name several",
         {silence()},
         {{{0, 1, 2}, wire::parse_stack(kReduces)}, {{}, {}, "tables", {1, 2}}},
         std::nullopt},
        {"who is behind waits in another communicator",
         {silence()},
         {{{0, 1}, wire::parse_stack(kReduces)}, {{2}, wire::parse_stack(kLoads)}, {{}, {}, "tables", {1}}},
         2},
        {"all are over their limits",
         {late(0), late(1), late(2)},
         {{{0}, wire::parse_stack(kReduces)}, {{1}, wire::parse_stack(kLoads)}, {{2}, wire::parse_stack(kReduces)}},
         1},
        {"one of two",
         {late(0), late(1)},
         {{{0}, wire::parse_stack("(Python stack): Store.barrier (ddlaunch/_world.py:7)")},
          {{1}, wire::parse_stack(kLoads)}},
         1},
        {"on other lines of the same function",
         {late(0), late(1), late(2)},
         {{{0}, wire::parse_stack("(Python stack): take (queue.py:7)")},
          {{1}, wire::parse_stack(kLoads)},
          {{2}, wire::parse_stack("(Python stack): take (queue.py:9)")}},
         1},
        {"of two that are late, who waits has none",
         {late(1), late(2)},
         {{{0}, wire::parse_stack(kPolls)}, {{1, 2}, wire::parse_stack(kLoads)}},
         std::nullopt},
        {"no deaths", {}, {{{2}, wire::parse_stack(kLoads)}}, std::nullopt},
    };
    for (const DeadlockRow& row : rows) {
        const std::optional<wire::Death> death = stuck_rank(row.deaths, row.traces);
        EXPECT_EQ(death ? std::optional(death->rank) : std::nullopt, row.stuck) << row.name;
        if (death) {
            EXPECT_THAT(death->message, ::testing::HasSubstr("load (train.py:5)")) << row.name;
        }
    }
}

TEST(Deadlock, AWaitWithoutAFrameIsWhereAllOthersStand) {
    const std::vector<wire::Trace> traces = {{{0, 1, 3}, wire::parse_stack("(Python stack): main (train.py:12)")},
                                             {{2}, wire::parse_stack(kLoads)}};
    EXPECT_EQ(stuck_rank({silence()}, traces).value().rank, 2);
    EXPECT_EQ(stuck_rank({late(0), late(3)}, traces).value().rank, 2);
    EXPECT_TRUE(stuck_rank({late(0)}, {traces[0], traces[1], {{4}, wire::parse_stack(kReduces)}}).value().undecided);
}

// `stacks` are those of ranks 0, 1 and so on.
std::string named_by(std::initializer_list<const char*> stacks, const wire::Trace& nccl = {},
                     const std::vector<wire::Death>& deaths = {silence()}) {
    std::vector<wire::Trace> traces{nccl};
    for (int rank = 0; const char* stack : stacks) {
        merge(traces, {{rank++}, wire::parse_stack(stack)});
    }
    const std::optional<wire::Death> death = stuck_rank(deaths, traces);
    return death ? (death->undecided ? "perhaps " : "") + std::to_string(death->rank) : "nobody";
}

TEST(Deadlock, AnUnreadStackIsNotStuck) {
    EXPECT_EQ(named_by({kPolls, kReduces, kReduces}), "nobody");
    EXPECT_EQ(named_by({kPolls, kReduces, kLoads}), "2");
}

TEST(Deadlock, NcclsCountsOutrankStacks) {
    const char* const logs = "log (train.py:3)";
    const wire::Trace level{.text = "    0         1         1         3         3         3   RUNNING      OK"};
    EXPECT_EQ(named_by({logs, kLoads, kLoads}), "perhaps 0");
    EXPECT_EQ(named_by({logs, kLoads, kLoads}, level), "nobody");
    EXPECT_EQ(named_by({logs, kReduces, kReduces}, level), "perhaps 0");
    EXPECT_EQ(named_by({logs, kReduces, kReduces}, {.text = level.text + "\n RUNNING  MISMATCH"}), "0");
    EXPECT_EQ(named_by({logs, kReduces, kPolls}, {.behind = {2}}), "perhaps 2");
    EXPECT_EQ(named_by({logs, kReduces, kLoads}, {.behind = {2}}), "2");
    EXPECT_EQ(named_by({"cudaMemcpy (a.out)", kReduces, kReduces}, {.behind = {0}}), "perhaps 0");
}

TEST(Deadlock, AKillOutranksWhatTheRankHadPrinted) {
    wire::Death death = saying(2, kTimedOut);
    EXPECT_EQ(named_by({kLoads, kReduces}, {}, {death}), "0");
    death.kind = wire::DeathKind::kOutOfMemory;
    EXPECT_EQ(named_by({kLoads, kReduces}, {}, {death}), "nobody");
}

TEST(Deadlock, ARankThatHasExitedIsACandidate) {
    EXPECT_EQ(named_by({kReduces, kReduces}, {}, {silence(), left(2)}), "2");
    EXPECT_EQ(named_by({kReduces, kReduces}, {}, {left(3), saying(2, kTimedOut)}), "3");
    EXPECT_EQ(named_by({kReduces, kPolls}, {}, {silence(), left(2)}), "perhaps 2");
    EXPECT_EQ(named_by({kReduces, kLoads}, {}, {silence(), left(2)}), "perhaps 1");
    EXPECT_EQ(named_by({kLoads}, {}, {silence(), left(1)}), "nobody");
}

TEST(Deadlock, AWaitingRankIsAVictimWhoeversTimerRanOut) {
    for (const char* waits :
         {"DistributedDataParallel._pre_forward (torch/nn/parallel/distributed.py:1)",
          "Stream.synchronize (torch/cuda/streams.py:1)", "synchronize (torch/cuda/__init__.py:1)",
          "_wait_all_gather (torch/distributed/fsdp/_fsdp_collectives.py:1)",
          "_wait_batch_p2p (torch/distributed/pipelining/schedules.py:1)",
          "OpOverloadPacket.__call__ (torch/_ops.py:1) < wait_tensor (torch/distributed/_functional_collectives.py:1)",
          "run_elastic (ddlaunch/_elastic.py:166) < <module> (train.py:9)",
          "pthread_cond_clockwait (libc.so.6) < ddlaunch::run_elastic (libddlaunch_worker.so.1) < main (train)",
          "sched_yield (libc.so.6) < cudaStreamSynchronize (libcudart.so.12)"}) {
        for (const wire::Death& first : {silence(), late(0), late(1)}) {
            const auto stuck = stuck_rank(
                {first}, {{{0}, wire::parse_stack(waits)}, {{1}, wire::parse_stack("load (train_nccl.py:5)")}});
            EXPECT_EQ(stuck ? stuck->rank : -1, 1) << waits;
        }
    }
}

TEST(Deadlock, AFunctionInWhichAnotherRankTimedOutIsNoWaitAsAWhole) {
    wire::Death death = saying(0, "  File \"/x/train.py\", line 12, in main");
    death.stderr_tail.insert(death.stderr_tail.end(), {"    print(loss.item())", kTimedOut});
    EXPECT_TRUE(stuck_rank({death}, {{{1}, wire::parse_stack(kLoads)}}));
    EXPECT_FALSE(stuck_rank({death}, {{{1}, wire::parse_stack("main (train.py:12)")}}));
}

TEST(Deadlock, IsUndecidedWhereTheFirstCauseMayOnlyHaveWaited) {
    const auto is_undecided = [](const DatedDeath& death, const std::vector<wire::Trace>& traces) {
        return first_cause({death}, traces, {{"a", 0, 4}}).front().undecided;
    };
    const std::vector<wire::Trace> all_wait = {{{0, 1}, wire::parse_stack(kReduces)}};
    EXPECT_TRUE(is_undecided({saying(2, kTimedOut)}, all_wait));
    EXPECT_TRUE(is_undecided({silence()}, all_wait));
    EXPECT_TRUE(is_undecided({late(0)}, all_wait));
    EXPECT_FALSE(is_undecided({late(0)}, {{{0}, wire::parse_stack(kLoads)}}));
    EXPECT_FALSE(is_undecided({saying(2, "ValueError: bad")}, all_wait));
}

std::vector<wire::Trace> python_rank(int rank, std::initializer_list<std::string> threads) {
    std::vector<wire::Frames> frames;
    for (const std::string& thread : threads) {
        frames.push_back(wire::parse_stack(thread).frames);
    }
    std::vector<wire::Trace> traces;
    for (const wire::Stack& stack : python_stacks(frames)) {
        traces.push_back({{rank}, stack});
    }
    return traces;
}

std::string blame_among(std::initializer_list<std::vector<wire::Trace>> ranks) {
    std::vector<wire::Trace> all;
    for (const std::vector<wire::Trace>& traces : ranks) {
        for (const wire::Trace& trace : traces) {
            merge(all, trace);
        }
    }
    const std::optional<wire::Death> stuck = stuck_rank({silence()}, all);
    return stuck ? std::to_string(stuck->rank) + " " + stuck->message.substr(0, stuck->message.find(' ')) : "nobody";
}

TEST(Deadlock, AllThreadsOfPythonCount) {
    const std::string started = " < Thread.run (threading.py:1) < Thread._bootstrap (threading.py:2)";
    const std::string backward = "_engine_run_backward (torch/autograd/graph.py:8) < main (train.py:9)";
    const std::string joins = "Thread.join (threading.py:3) < main (train.py:9)";
    const std::string reduces = "all_reduce (torch/distributed/distributed_c10d.py:2501) < train (train.py:8)";
    const std::string logs = "flush (logger.py:4)" + started;
    EXPECT_EQ(blame_among({python_rank(0, {backward, logs}), python_rank(1, {backward, "read (offload.py:5)"})}),
              "1 read");
    EXPECT_EQ(blame_among({python_rank(0, {joins, reduces + started, logs}),
                           python_rank(1, {joins, "load (train.py:5) < train (train.py:7)" + started})}),
              "1 load");
    EXPECT_EQ(blame_among({python_rank(0, {kReduces, logs}), python_rank(1, {kReduces})}), "nobody");
    EXPECT_EQ(
        blame_among({python_rank(0, {kReduces}), python_rank(1, {"Queue.get (queue.py:1) < main (train.py:7)", logs})}),
        "1 Queue.get");
}

TEST(Stacks, TheNamesOfAUsersCodeAreNoWait) {
    for (const char* own :
         {"log_barrier (train.py:5)", "barrier (/ann/torch/train.py:5)", "barrier (/ddlaunch/a.py:5)",
          "synchronize (streams.py:1)", "backward (/x/model/__init__.py:1)", "f (my_distributed_c10d.py:1)",
          "Barrier.log_barrier (/v/site-packages/solver/lp.py:3)", "_pre_forward (distributed.py:1)",
          "log_barrier (train)", "read (libc.so.6) < train_with_nccl (train)", "setup_MPI_data (train)",
          "load (libnccl_trainer.so)", "logBeforeStreamSynchronize (train.cpp:3)", "ncclCommonSetup (train)",
          "MPI_load_data (train)", "ddl_log_barrier (train)",
          "log_barrier (/ann/examples/torch/distributed/train.py:5)"}) {
        EXPECT_EQ(wait_in(wire::parse_stack(own).frames), Wait::kNone) << own;
    }
    for (const char* library : {"0x12 (libnccl.so.2)", "pncclAllReduce (train)", "void gloo::ring<...> (train)",
                                "PMPI_Barrier (libmpi.so.40)", "ddlaunch::Store::barrier (train)",
                                "taking (/v/site-packages/ddlaunch/_snapshots.py:1)",
                                "mark_loaded (/v/site-packages/ddlaunch/_snapshots.py:1)",
                                "agree_on_fit (/v/site-packages/ddlaunch/_pieces.py:1)",
                                "all_gather (/v/site-packages/ddlaunch/_collectives.py:1)",
                                "all_reduce (/torch/lib/site-packages/torch/distributed/distributed_c10d.py:1)"}) {
        EXPECT_EQ(wait_in(wire::parse_stack(library).frames), Wait::kForOthers) << library;
    }
}

TEST(Stacks, AModuleDoesNotDependOnWhereItIsInstalled) {
    EXPECT_EQ(wire::python_module("/usr/lib/python3/dist-packages/torch/cuda/__init__.py"), "torch.cuda");
    EXPECT_EQ(wire::python_module("/src/pytorch/torch/cuda/__init__.py"), "torch.cuda");
    EXPECT_EQ(wire::python_module("/ml-packages/pytorch/torch/cuda/__init__.py"), "torch.cuda");
    EXPECT_EQ(wire::python_module("/v/site-packages/torch-2.1.egg/torch/cuda/__init__.py"), "torch.cuda");
    EXPECT_EQ(wire::python_module("/node7/train.py"), "train");
}

TEST(Stacks, AreShownAsPythonPrintsThem) {
    EXPECT_THAT(
        stack_lines(wire::parse_stack("(x): poll (libc.so.6) < A.f (a (1).py:5) < <module> (<string>:9)").frames),
        ::testing::ElementsAre("File \"<string>\", line 9, in <module>", "File \"a (1).py\", line 5, in A.f",
                               "poll (libc.so.6)"));
}

TEST(Traces, AreTheSameWhereverANodeHasBuiltItsProgram) {
    std::vector<wire::Trace> all;
    merge(all, {{0}, wire::parse_stack("load (/h0/a.cpp:3)")});
    merge(all, {{1}, wire::parse_stack("load (/h1/a.cpp:3)")});
    merge(all, {{2}, wire::parse_stack("load (/h1/b.cpp:3)")});
    ASSERT_EQ(all.size(), 2U);
    EXPECT_EQ(describe(all[0]), "ranks 0-1 load at /h0/a.cpp:3");
}

TEST(Traces, KeepOneDescriptionOfTheJob) {
    std::vector<wire::Trace> all;
    for (const char* table : {"short", "the fullest", "other"}) {
        merge(all, {{}, {}, table});
    }
    merge(all, {{1}, wire::parse_stack("the fullest")});
    EXPECT_EQ(all, (std::vector<wire::Trace>{{{}, {}, "the fullest"}, {{1}, wire::parse_stack("the fullest")}}));
}

}  // namespace
}  // namespace ddl::core
