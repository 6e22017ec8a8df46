#include "core/mpi/mpi_world.hpp"

#include <gtest/gtest.h>

#include "core/agent/last_words.hpp"

namespace ddl::core {
namespace {

using MpiKind = wire::MpiRecord::Kind;
using Effects = std::vector<std::string>;

constexpr std::string_view kPmiInit = "cmd=init pmi_version=1 pmi_subversion=1\n";
constexpr std::string_view kPmiBarrier = "cmd=barrier_in\n";

MpiLayout layout_with(const std::vector<int>& workers, std::size_t own = 0) {
    MpiLayout layout{"w", {}, own};
    int rank = 0;
    for (const int count : workers) {
        layout.nodes.push_back({rank, count, "h" + std::to_string(rank)});
        rank += count;
    }
    return layout;
}

// A node, with its effects as lines and the records that it has last sent.
struct MpiTestNode {
    MpiWorld world;
    std::string sent{};

    Effects effects() {
        Effects lines;
        for (const MpiEffect& effect : world.take_effects()) {
            if (const auto* reply = std::get_if<PmiReply>(&effect)) {
                lines.push_back(std::to_string(reply->local_rank) + " " + reply->line);
            } else if (const auto* failed = std::get_if<MpiRankFailed>(&effect)) {
                lines.push_back(std::to_string(failed->local_rank) + " fails " + std::to_string(failed->exit_code) +
                                " " + failed->message.substr(0, failed->message.find_first_of(",;")));
            } else if (const auto* exchange = std::get_if<MpiExchange>(&effect)) {
                sent = exchange->records;
                lines.emplace_back("exchange");
            } else if (const auto* fence = std::get_if<PmixFenceDone>(&effect)) {
                lines.push_back("fence " + fence->data);
            } else if (const auto* warning = std::get_if<MpiWarning>(&effect)) {
                lines.push_back(warning->text.substr(0, warning->text.find(',')));
            }
        }
        return lines;
    }
    Effects pmi(int local_rank, std::string_view bytes) {
        world.on_pmi(local_rank, bytes);
        return effects();
    }
    Effects exchanged(const std::string& records) {
        world.on_exchanged(records);
        return effects();
    }
    Effects exited(int local_rank) {
        world.on_exited(local_rank);
        return effects();
    }
};

MpiTestNode node_with(const std::vector<int>& workers, std::size_t own = 0) {
    return {MpiWorld(layout_with(workers, own))};
}

TEST(MpiLayout, IsOrderedByRankWithUniqueHosts) {
    const Result<MpiLayout> layout =
        make_mpi_layout({{MpiKind::kNode, 3, 1, "a"}, {MpiKind::kName, 0, 0, "w"}, {MpiKind::kNode, 0, 3, "a"}}, 3);
    ASSERT_TRUE(layout);
    EXPECT_EQ(layout->size(), 4);
    EXPECT_EQ(layout->own, 1U);
    EXPECT_EQ(layout->machines().back().host, "a-r3");
}

TEST(MpiLayout, TasksOfOneMachineAreOneNodeToMpi) {
    const auto layout_of = [](const std::vector<int>& machines) {
        std::vector<wire::MpiRecord> records = {{MpiKind::kName, 0, 0, "w"}};
        for (int rank = 0; const int machine : machines) {
            records.push_back({MpiKind::kNode, rank, 1, "h"});
            records.push_back({MpiKind::kTask, rank, machine, "socket" + std::to_string(rank)});
            ++rank;
        }
        return *make_mpi_layout(records, 0);
    };
    EXPECT_EQ(pmi_process_mapping(layout_of({0, 0, 1, 1, 2})), "(vector,(0,2,2),(2,1,1))");
    EXPECT_EQ(pmi_process_mapping(layout_of({0, 1, 0, 1, 0})), "(vector,(0,2,1),(0,2,1),(0,1,1))");
    const std::vector<MpiMachine> machines = layout_of({0, 1, 0, 1, 0}).machines();
    ASSERT_EQ(machines.size(), 2U);
    EXPECT_EQ(machines[1].ranks, (std::vector{1, 3}));
    EXPECT_EQ(machines[1].pmix_socket, "socket1");
    EXPECT_EQ(machines[1].agents, 2U);
    EXPECT_EQ(machine_of(machines, 4), 0U);
}

TEST(MpiLayout, RefusesGapsAndMissingParts) {
    const wire::MpiRecord name{MpiKind::kName, 0, 0, "w"};
    const wire::MpiRecord first{MpiKind::kNode, 0, 2, "a"};
    EXPECT_FALSE(make_mpi_layout({name, first, {MpiKind::kNode, 3, 1, "b"}}, 0));
    EXPECT_FALSE(make_mpi_layout({name, first, first}, 0));
    EXPECT_FALSE(make_mpi_layout({name, first}, 2));
    EXPECT_FALSE(make_mpi_layout({first}, 0));
}

TEST(MpiLayout, MappingJoinsEqualNodesAndIsLeftOutIfTooLong) {
    EXPECT_EQ(pmi_process_mapping(layout_with({4, 4, 1, 4})), "(vector,(0,2,4),(2,1,1),(3,1,4))");
    std::vector<int> workers(400, 8);
    EXPECT_EQ(pmi_process_mapping(layout_with(workers)), "(vector,(0,400,8))");
    for (std::size_t i = 0; i < workers.size(); i += 2) {
        workers[i] = 7;
    }
    EXPECT_EQ(pmi_process_mapping(layout_with(workers)), "");
}

TEST(MpiWorld, RequestsMayComeInPieces) {
    MpiTestNode node = node_with({2, 1});
    EXPECT_EQ(node.pmi(1, "cmd=get_univ"), Effects{});
    EXPECT_EQ(node.pmi(1, "erse_size\ncmd=get_my_kvsname\n"),
              (Effects{"1 cmd=universe_size size=3 rc=0\n", "1 cmd=my_kvsname kvsname=w rc=0\n"}));
}

TEST(MpiWorld, BarrierCarriesEachPutOnce) {
    MpiTestNode a = node_with({2, 1});
    MpiTestNode b = node_with({2, 1}, 1);
    a.pmi(0, "cmd=put kvsname=w key=k value=x=1\\ 2\n");
    EXPECT_EQ(b.pmi(0, "cmd=get key=k\n"), Effects{"0 cmd=get_result rc=-1 msg=key_not_found value=unknown\n"});
    EXPECT_EQ(a.pmi(0, kPmiBarrier), Effects{});
    EXPECT_EQ(a.pmi(1, kPmiBarrier), Effects{"exchange"});
    EXPECT_EQ(b.pmi(0, kPmiBarrier), Effects{"exchange"});
    EXPECT_EQ(b.exchanged(b.sent + a.sent), Effects{"0 cmd=barrier_out rc=0\n"});
    EXPECT_EQ(a.exchanged(b.sent + a.sent).size(), 2U);
    EXPECT_EQ(b.pmi(0, "cmd=get key=k\n"), Effects{"0 cmd=get_result rc=0 msg=success value=x=1\\ 2\n"});
    a.pmi(0, kPmiBarrier);
    EXPECT_EQ(a.pmi(1, kPmiBarrier), Effects{"exchange"});
    EXPECT_EQ(a.sent, "");
}

TEST(MpiWorld, PmixFenceGetsTheDataOfAllNodes) {
    MpiTestNode node = node_with({1, 1});
    node.world.on_pmix({MpiKind::kFence, 0, 0, "ab"});
    EXPECT_EQ(node.effects(), Effects{"exchange"});
    EXPECT_EQ(node.exchanged(node.sent + wire::encode_record({MpiKind::kFence, 0, 0, "c"})), Effects{"fence abc"});
}

TEST(MpiWorld, AnEarlyPmixFenceWaitsForTheExchangeBeforeIt) {
    MpiTestNode node = node_with({1, 1}, 1);
    node.world.on_pmix({MpiKind::kFence});
    node.world.on_pmix({MpiKind::kFence});
    EXPECT_EQ(node.effects(), Effects{"exchange"});
    EXPECT_EQ(node.exchanged(""), (Effects{"fence ", "exchange"}));
    EXPECT_EQ(node.exchanged(""), Effects{"fence "});
}

TEST(MpiWorld, AbortIsAlwaysAFailure) {
    MpiTestNode node = node_with({2, 3}, 1);
    EXPECT_EQ(node.pmi(0, "cmd=abort exitcode=-1 message=a b\n"), Effects{"0 fails 255 MPI_Abort with code -1"});
    EXPECT_EQ(node.pmi(1, "cmd=abort exitcode=256\n"), Effects{"1 fails 1 MPI_Abort with code 256"});
    node.world.on_pmix({MpiKind::kAborted, 4, 7});
    node.world.on_pmix({MpiKind::kAborted, 5, 7});
    EXPECT_EQ(node.effects(), Effects{"2 fails 7 MPI_Abort with code 7"});
}

TEST(MpiWorld, WhatIsNotServedFailsTheRankOnce) {
    for (const std::string& bytes : Effects{"cmd=init pmi_version=2\n", "mcmd=spawn\nnprocs=1\n", "cmd=fly\n",
                                            "hello\n", std::string(wire::kPmiMaxLine + 1, 'x')}) {
        MpiTestNode node = node_with({1});
        const Effects effects = node.pmi(0, bytes);
        ASSERT_EQ(effects.size(), 1U) << bytes;
        EXPECT_TRUE(effects[0].starts_with("0 fails 1 MPI: ")) << effects[0];
        EXPECT_EQ(node.pmi(0, kPmiInit), Effects{});
    }
}

TEST(MpiWorld, RankThatNeverJoinsFailsOnlyThoseThatDo) {
    const std::string why = " fails 1 MPI: rank 1 exited without calling MPI_Init";
    MpiTestNode a = node_with({4, 1});
    MpiTestNode b = node_with({4, 1}, 1);
    a.pmi(0, kPmiInit);
    EXPECT_EQ(a.exited(1), (Effects{"0" + why, "exchange"}));
    EXPECT_EQ(a.pmi(2, kPmiInit), Effects{"2" + why});
    EXPECT_EQ(a.exited(3), Effects{});
    b.pmi(0, kPmiBarrier);
    EXPECT_EQ(b.exchanged(a.sent + b.sent), Effects{"0" + why});
}

TEST(MpiWorld, ExitWithoutFinalizeFailsOnlyThoseThatWait) {
    const std::string why = "MPI: rank 0 exited without calling MPI_Finalize";
    MpiTestNode node = node_with({2});
    node.pmi(0, kPmiInit);
    node.pmi(1, kPmiInit);
    EXPECT_EQ(node.exited(0), Effects{why});
    EXPECT_EQ(node.pmi(1, kPmiBarrier), Effects{"1 fails 1 " + why});
}

TEST(MpiWorld, RanksFinalizeAtTheirOwnPace) {
    MpiTestNode node = node_with({2});
    node.pmi(0, std::string(kPmiInit) + "cmd=finalize\n");
    node.pmi(1, kPmiInit);
    EXPECT_EQ(node.exited(0), Effects{});
    EXPECT_EQ(node.pmi(1, "cmd=finalize\n"), Effects{"1 cmd=finalize_ack rc=0\n"});
}

TEST(MpiWorld, DamagedExchangeFailsThoseThatWait) {
    MpiTestNode node = node_with({1, 1});
    node.pmi(0, kPmiBarrier);
    EXPECT_EQ(node.exchanged("x"),
              Effects{"0 fails 1 MPI: the exchange between the nodes failed: a record is truncated"});
}

TEST(MpiWorld, SlowStartNamesWhoIsAwaited) {
    MpiTestNode node = node_with({1, 2}, 1);
    node.pmi(0, kPmiBarrier);
    node.world.on_slow_start();
    EXPECT_EQ(node.effects(), Effects{"MPI_Init waits for rank 2"});
    node.pmi(1, kPmiBarrier);
    node.world.on_slow_start();
    EXPECT_EQ(node.effects(), Effects{"MPI_Init waits for a rank of another node"});
    node.exchanged("");
    node.world.on_slow_start();
    EXPECT_EQ(node.effects(), Effects{});
}

TEST(MpiLastWords, AbortForALostPeerIsNoCause) {
    const auto kind = [](const Effects& lines) {
        return last_words("", lines).kind;
    };
    const std::string fatal = "[h0:00000] *** MPI_ERRORS_ARE_FATAL (processes in this communicator will now abort,";
    EXPECT_EQ(kind({"[h0:00000] *** An error occurred in Socket closed", fatal}), Words::kPeerLost);
    EXPECT_EQ(kind({"[h0:00000] *** An error occurred in MPI_Send", fatal}), Words::kOwnError);
    const std::string abort =
        "Abort(15) on node 0 (rank 0 in comm 0): Fatal error in internal_Allreduce: Other MPI error";
    EXPECT_EQ(kind({abort, "(unknown)(): Connection reset by remote peer", "more"}), Words::kPeerLost);
    EXPECT_EQ(kind({abort, "Invalid count"}), Words::kOwnError);
}

}  // namespace
}  // namespace ddl::core
