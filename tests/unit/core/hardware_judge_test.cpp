#include "core/agent/hardware_judge.hpp"

#include <gmock/gmock.h>
#include <gtest/gtest.h>

namespace ddl::core {
namespace {

using testing::EndsWith;
using testing::HasSubstr;
using testing::StartsWith;

constexpr std::int64_t kGiB = std::int64_t{1} << 30;

HardwareReading healthy() {
    HardwareReading node;
    for (const std::string digit : {"0", "1", "2", "3"}) {
        GpuHealth& one = node.gpus.emplace_back();
        one.gpu.uuid = "GPU-" + digit;
        one.gpu.pci = "0000:c" + digit + ":00.0";
        one.ecc_errors = 7;
        one.total_bytes = 80 * kGiB;
    }
    node.ports = {{"mlx5_0:1", true, false, true}, {"mlx5_1:1", false, false, true}, {"storage:1", true}};
    return node;
}

// A round of workers with the pids 100, 101 and so on.
struct Round {
    explicit Round(const HardwareUse& use = {{}, 4}, const HardwareReading& first = healthy())
        : node(first), judge(use) {
        judge.begin_round(2);
        judge.on_reading(first);
        for (int rank = 0; rank < use.workers; ++rank) {
            judge.on_worker_started(rank, 100 + rank);
        }
    }
    wire::HardwareFault fault() {
        judge.on_reading(node);
        const HardwareFinding found = judge.finding();
        return {found.text, found.is_new, found.local_rank};
    }
    std::string late_memory(int ended = 4) {
        for (int rank = 0; rank < ended; ++rank) {
            judge.on_worker_ended(rank);
        }
        judge.on_reading(node);
        return judge.late_memory();
    }

    HardwareReading node;
    HardwareJudge judge;
};

TEST(HardwareJudge, OldCountersUnusedPortsAndTheProgramsXidsAreNoFault) {
    Round round;
    round.node.gpus[1].xids = {{13, 900}, {31, 1}, {43, 1}, {45, 1}, {63, 1}, {94, 1}};
    round.node.gpus[2].recovery_action = 5;
    EXPECT_EQ(round.fault(), wire::HardwareFault());
    round.node.gpus.clear();
    EXPECT_EQ(round.fault(), wire::HardwareFault()) << "a driver that tells nothing";
}

TEST(HardwareJudge, BlamesTheWorkerThatOwnsTheGpuAmongSeveral) {
    Round round({.workers = 2, .gpus_per_worker = 2});
    round.node.gpus[2].process_bytes[101] = kGiB;
    round.node.gpus[3].xids[48] = 1;
    EXPECT_THAT(round.fault().text, StartsWith("GPU 3 "));
    EXPECT_EQ(round.fault().local_rank, 1);
}

TEST(HardwareJudge, NamesTheDeviceItsSignsAndTheRemedy) {
    Round round;
    round.node.gpus[1].ecc_errors = 9;
    round.node.gpus[1].xids[48] = 1;
    round.node.gpus[1].recovery_action = 1;
    EXPECT_EQ(
        round.fault(),
        (wire::HardwareFault{"GPU 1 (0000:c1:00.0) has 2 new uncorrectable ECC errors and reported Xid 48 "
                             "(double-bit ECC error) and asks for a reset: drain the node and run nvidia-smi -r -i 1",
                             true, 1}));
    round.node.gpus[1].recovery_action = 2;
    EXPECT_THAT(round.fault().text, EndsWith("asks for a reboot: reboot the node"));
}

TEST(HardwareJudge, AGpuIsLostWhetherItSaysSoOrVanishes) {
    const wire::HardwareFault lost{"GPU 2 (0000:c2:00.0) is lost (fallen off the bus): reboot the node", true, 2};
    Round round;
    round.node.gpus[2] = {.is_lost = true};
    EXPECT_EQ(round.fault(), lost);
    round.node.gpus.erase(round.node.gpus.begin() + 2);
    EXPECT_EQ(round.fault(), lost);
}

TEST(HardwareJudge, InTheNextRoundEventsAreForgottenAndStatesAreOld) {
    Round round;
    round.node.gpus[0].ecc_errors = 8;
    round.node.gpus[0].xids[79] = 1;
    round.node.ports[0].is_up = false;
    EXPECT_TRUE(round.fault().is_new);
    round.judge.mark_faults_old();
    EXPECT_EQ(round.fault(),
              (wire::HardwareFault{"InfiniBand port mlx5_0:1 was up and is down: check its cable and switch port"}));
    round.node.gpus[3].xids[74] = 1;
    EXPECT_EQ(round.fault().local_rank, 3);
}

TEST(HardwareJudge, OnlyTheJobsGpusCount) {
    for (const HardwareUse& use : {HardwareUse{{}, 2}, HardwareUse{"3,1", 2}, HardwareUse{"GPU-0,GPU-1", 8}}) {
        Round round(use);
        round.node.gpus[2].recovery_action = 1;
        EXPECT_EQ(round.fault().text, "");
        round.node.gpus[1].recovery_action = 1;
        EXPECT_EQ(round.fault().local_rank, 1);
    }
}

TEST(HardwareJudge, AWorkerThatIsSeenOnAnotherGpuUsesThatOne) {
    Round round({{}, 1});
    round.node.gpus[3].process_bytes[100] = kGiB;
    round.node.gpus[0].recovery_action = round.node.gpus[3].recovery_action = 1;
    EXPECT_THAT(round.fault().text, StartsWith("GPU 3 "));
}

TEST(HardwareJudge, AGpuThatWasLostBeforeItsUuidWasReadIsStillTheJobs) {
    HardwareReading first = healthy();
    first.gpus[2] = {.is_lost = true};
    EXPECT_THAT(Round({"GPU-1,GPU-2", 2}, first).fault().text, StartsWith("GPU 2 is lost"));
    EXPECT_EQ(Round({"GPU-1,GPU-3", 2}, first).fault().text, "");
}

TEST(HardwareJudge, PortsAreSelectedAsNcclDoes) {
    for (const char* adapters : {"", "mlx5", "mlx5_1", "=mlx5_10", "mlx4,mlx5_10:1", "^mlx5_2", "^=mlx5_1", ",", "=",
                                 "mlx5_10:", "mlx5_10::0", "mlx5_10:1:0:1"}) {
        EXPECT_TRUE(is_port_selected("mlx5_10:1", adapters)) << adapters;
    }
    for (const char* adapters : {"mlx5_2", "=mlx5_1", "mlx5_10:2", "^mlx5_1", "^", "mlx4,:1"}) {
        EXPECT_FALSE(is_port_selected("mlx5_10:1", adapters)) << adapters;
    }
    Round round({{}, 4, "mlx5_1"});
    round.node.ports.clear();
    EXPECT_EQ(round.fault().text, "");
}

TEST(HardwareJudge, APortCountsOnlyIfTheWorkersReachOtherNodesThroughIt) {
    const auto counts = [](const HardwareUse& use, int nodes, std::size_t port) {
        Round round(use);
        round.judge.begin_round(nodes);
        round.node.ports[port].is_up = round.node.ports[port].is_open = false;
        return !round.fault().text.empty();
    };
    EXPECT_TRUE(counts({.ib_disable = "0", .network = "IB"}, 2, 0));
    EXPECT_FALSE(counts({}, 2, 2)) << "no worker has opened its adapter";
    EXPECT_FALSE(counts({}, 1, 0));
    EXPECT_FALSE(counts({.ib_disable = "1"}, 2, 0));
    EXPECT_FALSE(counts({.network = "Socket"}, 2, 0));
}

TEST(HardwareJudge, WorkersThatShareAGpuThroughTheirChildrenUseNoOther) {
    Round round({{}, 2});
    round.node.children = {{200, 0}, {201, 1}};
    round.node.gpus[0].process_bytes = {{200, kGiB}, {201, kGiB}};
    round.node.gpus[1].recovery_action = 1;
    EXPECT_EQ(round.fault().text, "");
}

TEST(HardwareJudge, AFailedCallInTheFirstReadingIsForgotten) {
    std::vector<HardwareReading> firsts(3, healthy());
    firsts[0].gpus[2] = {.is_lost = true};
    firsts[1].gpus[2].gpu.uuid.clear();
    firsts[2].gpus.clear();
    for (const HardwareReading& first : firsts) {
        Round round({{}, 4}, first);
        round.node = healthy();
        EXPECT_EQ(round.fault().text, "");
        round.node.gpus[2].recovery_action = 1;
        EXPECT_EQ(round.fault().local_rank, 2);
    }
}

TEST(HardwareJudge, PeerTrafficMustDrainOnlyOnceTheWorkersAreGone) {
    Round round({{}, 1});
    round.node.gpus[0].recovery_action = 3;
    EXPECT_EQ(round.fault().text, "");
    round.judge.on_worker_ended(0);
    EXPECT_THAT(round.fault().text, HasSubstr("has not drained its peer traffic"));
    EXPECT_TRUE(round.judge.finding().may_pass);
    round.node.gpus[0].ecc_errors = 8;
    round.judge.on_reading(round.node);
    EXPECT_FALSE(round.judge.finding().may_pass);
}

TEST(LastingFault, CountsOnlyWhatEveryReadingHasShownForLongEnough) {
    LastingFault lasting(std::chrono::seconds(10));
    const auto after = [&lasting](const HardwareFinding& finding, int second) {
        lasting.on_finding(finding, Instant() + std::chrono::seconds(second));
        return lasting.is_in_doubt() ? "doubt" : lasting.fault().text;
    };
    EXPECT_EQ(after({}, 0), "");
    EXPECT_EQ(after({"down"}, 1), "doubt");
    EXPECT_EQ(after({}, 9), "");
    EXPECT_EQ(after({"down"}, 10), "doubt");
    EXPECT_EQ(after({"down"}, 19), "doubt");
    EXPECT_EQ(after({"down"}, 20), "down");
    lasting.begin_round();
    EXPECT_EQ(lasting.fault().text, "");
    EXPECT_EQ(after({"down"}, 21), "down");
    EXPECT_EQ(after({}, 22), "");
    EXPECT_EQ(after({.text = "ECC", .may_pass = false}, 23), "doubt");
    EXPECT_EQ(after({.text = "ECC", .may_pass = false}, 24), "ECC");
}

TEST(LateMemory, IsWhatNoLivingProcessHolds) {
    Round round;
    round.node.gpus[1].used_bytes = 70 * kGiB;
    EXPECT_EQ(round.late_memory(), "70 GiB of GPU 1");
    round.node.gpus[1].process_bytes = {{101, 70 * kGiB}};
    EXPECT_EQ(round.late_memory(), "70 GiB of GPU 1") << "an ended worker is still listed";
    round.node.gpus[1].process_bytes = {{555, 69 * kGiB}};
    EXPECT_EQ(round.late_memory(), "") << "a stranger's, and the driver's own";
    round.node.gpus[1].process_bytes = {{555, -1}};
    EXPECT_EQ(round.late_memory(), "");
}

TEST(LateMemory, IsNotWhatWasInUseBeforeTheRoundOrBesideTheWorkers) {
    HardwareReading first = healthy();
    first.gpus[0].used_bytes = 30 * kGiB;
    Round round({{}, 4}, first);
    round.node.gpus[1].used_bytes = 50 * kGiB;
    round.node.gpus[1].process_bytes = {{101, 30 * kGiB}};
    round.judge.on_reading(round.node);
    round.node.gpus[1].process_bytes.clear();
    EXPECT_THAT(round.late_memory(), HasSubstr("30 GiB of GPU 1"));
    round.node.gpus[1].used_bytes = 20 * kGiB;
    EXPECT_EQ(round.late_memory(), "");
}

TEST(LateMemory, IsNotThatOfSurvivorsOrOfOtherInstances) {
    Round round;
    round.node.gpus[3].used_bytes = 70 * kGiB;
    EXPECT_EQ(round.late_memory(3), "") << "no process is listed";
    round.node.gpus[3].process_bytes = {{103, 70 * kGiB}};
    EXPECT_EQ(round.late_memory(3), "");
    round.node.gpus[0].used_bytes = 70 * kGiB;
    EXPECT_NE(round.late_memory(3), "");
    round.node.gpus[0].gpu.mig = true;
    EXPECT_EQ(round.late_memory(3), "");
}

}  // namespace
}  // namespace ddl::core
