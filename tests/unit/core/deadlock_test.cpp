// Which rank a collective that timed out had waited for.
#include "core/rounds/deadlock.hpp"

#include <optional>
#include <string>
#include <vector>

#include <gmock/gmock.h>

#include "core/rounds/stacks.hpp"
#include "core/rounds/traces.hpp"

#include "restart_policy_harness.hpp"

namespace ddl::core {
namespace {

constexpr const char* kTimedOut = "RuntimeError: Timed out waiting 2000ms for recv operation to complete";
constexpr const char* kClosed = "RuntimeError: Connection closed by peer [127.0.0.1]:7";
constexpr const char* kLoads = "(Python stack): load (train.py:5) < main (train.py:9)";
constexpr const char* kReduces = "(Python stack): all_reduce (distributed_c10d.py:2501) < main (train.py:8)";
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

struct Row {
    const char* name;
    std::vector<wire::Death> deaths;
    std::vector<wire::Trace> traces;
    std::optional<int> stuck;
};

TEST(Deadlock, IsTheFaultOfWhoNeverCame) {
    const std::vector<Row> rows = {
        {"among many who wait", {saying(0, kTimedOut)}, {{{1, 3}, kReduces}, {{2}, kLoads}}, 2},
        {"by numbers alone", {saying(0, kTimedOut)}, {{{1, 3}, kPolls}, {{2}, kLoads}}, 2},
        {"the only one left", {saying(0, kTimedOut), saying(1, kClosed)}, {{{2}, kLoads}}, 2},
        {"a peer of who timed out spoke first", {saying(0, kClosed), saying(1, kTimedOut)}, {{{2}, kLoads}}, 2},
        {"one of two", {saying(0, kTimedOut)}, {{{1}, kLoads}}, 1},
        {"those that gave up meanwhile do not count",
         {saying(0, kTimedOut), saying(3, kClosed)},
         {{{3}, "(Python stack): print_exception (traceback.py:1)"}, {{2}, kLoads}},
         2},
        {"the other waits in backward()",
         {silence()},
         {{{0}, "(Python stack): _engine_run_backward (graph.py:8) < backward (_tensor.py:6)"}, {{1}, kLoads}},
         1},
        {"one is stuck in a hook that backward() calls",
         {silence()},
         {{{0}, "(Python stack): load (train.py:5) < _engine_run_backward (graph.py:8)"},
          {{1}, "(Python stack): _engine_run_backward (graph.py:8)"}},
         0},
        {"all wait", {saying(0, kTimedOut)}, {{{1, 2, 3}, kReduces}}, std::nullopt},
        {"two stand out alike", {saying(0, kTimedOut)}, {{{1}, kLoads}, {{2}, "(Python stack): save"}}, std::nullopt},
        {"most are elsewhere", {saying(0, kTimedOut)}, {{{1, 2, 3}, kLoads}}, std::nullopt},
        {"nobody was looked at", {saying(0, kTimedOut)}, {}, std::nullopt},
        {"NCCL's service alone", {saying(0, kTimedOut)}, {{{}, "NCCL's RAS service: all is well"}}, std::nullopt},
        {"the cause is known", {saying(0, "KeyError: 'lr'"), saying(1, kTimedOut)}, {{{2}, kLoads}}, std::nullopt},
        {"a lost connection is no deadlock", {saying(0, kClosed)}, {{{2}, kLoads}}, std::nullopt},
        {"though one had left early", {left(3), saying(0, kTimedOut)}, {{{1}, kReduces}, {{2}, kLoads}}, 2},
        {"all wait for who left early", {left(3), saying(0, kTimedOut)}, {{{1, 2}, kReduces}}, std::nullopt},
        {"where the others gave up is no known library",
         {in_ring(0), in_ring(3)},
         {{{1}, kLoads}, {{2}, "(Python stack): Ring.reduce (ring.py:48) < main (train.py:8)"}},
         1},
        {"a silent job", {silence()}, {{{1, 3}, kReduces}, {{2}, kLoads}}, 2},
        {"a silent job in which nobody is known to wait", {silence()}, {{{1, 3}, kPolls}, {{2}, kLoads}}, std::nullopt},
        {"all are over their limits",
         {late(0), late(1), late(2)},
         {{{0}, kReduces}, {{1}, kLoads}, {{2}, kReduces}},
         1},
        {"one of two", {late(0), late(1)}, {{{0}, "(Python stack): Store.barrier (_world.py:7)"}, {{1}, kLoads}}, 1},
        {"on other lines of the same function",
         {late(0), late(1), late(2)},
         {{{0}, "(Python stack): take (queue.py:7)"}, {{1}, kLoads}, {{2}, "(Python stack): take (queue.py:9)"}},
         1},
        {"of two that are late, who waits has none",
         {late(1), late(2)},
         {{{0}, kPolls}, {{1, 2}, kLoads}},
         std::nullopt},
        {"no deaths", {}, {{{2}, kLoads}}, std::nullopt},
    };
    for (const Row& row : rows) {
        const std::optional<wire::Death> death = stuck_rank(row.deaths, row.traces);
        EXPECT_EQ(death ? std::optional(death->rank) : std::nullopt, row.stuck) << row.name;
        if (death) {
            EXPECT_THAT(death->message, ::testing::HasSubstr("load (train.py:5)")) << row.name;
        }
    }
}

TEST(Deadlock, AWaitWithoutAFrameIsWhereAllOthersStand) {
    const std::vector<wire::Trace> traces = {{{0, 1, 3}, "(Python stack): main (train.py:12)"}, {{2}, kLoads}};
    EXPECT_EQ(stuck_rank({silence()}, traces).value().rank, 2);
    EXPECT_EQ(stuck_rank({late(0), late(3)}, traces).value().rank, 2);
    EXPECT_EQ(stuck_rank({late(0)}, {traces[0], traces[1], {{4}, kReduces}}), std::nullopt);
}

TEST(Deadlock, AWaitingRankIsAVictimWhoeversTimerRanOut) {
    for (const char* waits : {"DistributedDataParallel._pre_forward (distributed.py:1)",
                              "Stream.synchronize (streams.py:1)", "synchronize (torch/cuda/__init__.py:1)",
                              "_wait_all_gather (_fsdp_collectives.py:1)", "_wait_batch_p2p (schedules.py:1)",
                              "OpOverloadPacket.__call__ (_ops.py:1) < wait_tensor (_functional_collectives.py:1)",
                              "sched_yield (libc.so.6) < cudaStreamSynchronize (libcudart.so.12)"}) {
        for (const wire::Death& first : {silence(), late(0), late(1)}) {
            const auto stuck = stuck_rank({first}, {{{0}, waits}, {{1}, "load (train_nccl.py:5)"}});
            EXPECT_EQ(stuck ? stuck->rank : -1, 1) << waits;
        }
    }
}

TEST(Stacks, AreShownAsPythonPrintsThem) {
    EXPECT_THAT(traceback_lines("(x): poll (libc.so.6) < A.f (a (1).py:5) < <module> (<string>:9)"),
                ::testing::ElementsAre("File \"<string>\", line 9, in <module>", "File \"a (1).py\", line 5, in A.f",
                                       "poll (libc.so.6)"));
}

TEST(Traces, KeepOneDescriptionOfTheJob) {
    std::vector<wire::Trace> all;
    for (const char* table : {"short", "the fullest", "other"}) {
        merge(all, {{}, table});
    }
    merge(all, {{1}, "the fullest"});
    EXPECT_EQ(all, (std::vector<wire::Trace>{{{}, "the fullest"}, {{1}, "the fullest"}}));
}

}  // namespace
}  // namespace ddl::core
