// Which GPUs ROCm's variables leave, alone and together, with and without knowledge of the machine.
#include "plan/devices/amd_devices.hpp"

#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include "base/text.hpp"
#include "unit/plan/plan_fixture.hpp"

namespace ddl::plan::testing {
namespace {

using ::testing::HasSubstr;

GpuInventory amd(int count) {
    GpuInventory inventory;
    inventory.known = count > 0;
    inventory.make = GpuMake::kAmd;
    for (int i = 0; i < count; ++i) {
        inventory.gpus.push_back(
            {"GPU-0000000000000a0" + std::to_string(i), "0000:0" + std::to_string(i) + ":00.0", "", false, {}});
    }
    return inventory;
}

// "2>3" is entry 2, which is GPU 3 of the machine; "?" for one that is not known.
std::string seen(const DeviceVariables& variables, const GpuInventory& inventory) {
    std::vector<std::string> texts;
    for (const VisibleDevice& device : visible_devices(variables, inventory)) {
        texts.push_back(device.text + ">" + (device.gpu < 0 ? "?" : std::to_string(device.gpu)));
    }
    return join(texts, " ");
}

struct AmdRow {
    DeviceVariables variables;  // CUDA's, HIP's, ROCR's
    std::string expected;       // on four GPUs
};

TEST(AmdDevices, OnFourGpus) {
    const std::vector<AmdRow> rows = {
        {{}, "0>0 1>1 2>2 3>3"},
        {{"1,2", {}, {}}, "1>1 2>2"},
        {{{}, "3", {}}, "3>3"},
        {{"0,1", "3", {}}, "3>3"},  // HIP's goes first
        {{{}, {}, "2,3"}, "0>2 1>3"},
        {{{}, "1", "2,3"}, "1>3"},  // counts within what is left
        {{"0", {}, "2,3"}, "0>2"},
        {{"2,3", {}, "2,3"}, ""},
        {{{}, {}, "GPU-0000000000000A03,0"}, "0>3 1>0"},
        {{{}, "GPU-0000000000000a01", {}}, "GPU-0000000000000a01>1"},
        {{{}, {}, "GPU-00"}, ""},  // fits several
        {{{}, {}, "1,7,2"}, "0>1"},
        {{{}, {}, "1,1"}, "0>1"},
        {{{}, {}, ""}, ""},
        {{{}, "", {}}, ""},
        {{"-1", {}, {}}, ""},
    };
    for (const AmdRow& row : rows) {
        EXPECT_EQ(seen(row.variables, amd(4)), row.expected) << who_narrows(row.variables, amd(4));
    }
}

TEST(AmdDevices, OnAMachineThatNobodyKnows) {
    EXPECT_EQ(seen({{}, "0,1,2", {}}, {}), "0>? 1>? 2>?");
    EXPECT_EQ(seen({{}, {}, "4,GPU-ab"}, {}), "0>? 1>?");
    EXPECT_EQ(seen({{}, "0,1,2", "4,5"}, {}), "0>? 1>?");
    EXPECT_EQ(seen({"2,3", {}, "2,3"}, {}), "2>? 3>?") << "Slurm sets both on any machine: read as CUDA does";
    EXPECT_EQ(seen({}, {}), "");
}

TEST(AmdDevices, VariablesOfRocmSayNothingOfNvidias) {
    const GpuInventory nvidia{true, {Gpu{}, Gpu{}, Gpu{}}};
    EXPECT_EQ(seen({"0,1", "2", "2"}, nvidia), "0>0 1>1");
    EXPECT_EQ(who_narrows({"0,1", "2", "2"}, nvidia), "CUDA_VISIBLE_DEVICES=0,1");
}

HostFacts amd_machine(std::vector<std::string> environment = {}) {
    HostFacts host = machine({}, std::move(environment));
    host.cpus = 64;
    host.gpus = [] {
        return amd(4);
    };
    host.gpus_at_a_glance = host.gpus;
    return host;
}

std::string outcome(const Requested& requested, const HostFacts& host) {
    const Result<LaunchPlan> plan = make_plan(requested, host);
    return plan ? std::to_string(plan->workers) : plan.error().message;
}

TEST(WorkersOnAmd, AutoMeansItsGpus) {
    for (const char* count : {"auto", "gpu"}) {
        const Requested wanted = request({{Flag::kNprocPerNode, count}});
        EXPECT_EQ(outcome(wanted, amd_machine()), "4");
        EXPECT_EQ(outcome(wanted, amd_machine({"HIP_VISIBLE_DEVICES=0,2"})), "2");
        EXPECT_EQ(outcome(wanted, amd_machine({"ROCR_VISIBLE_DEVICES=1,2,3"})), "3");
        EXPECT_THAT(outcome(wanted, amd_machine({"ROCR_VISIBLE_DEVICES=2,3", "CUDA_VISIBLE_DEVICES=2,3"})),
                    HasSubstr("ROCR_VISIBLE_DEVICES=2,3, CUDA_VISIBLE_DEVICES=2,3: the second variable indexes the "
                              "GPUs that the first selects (from 0"));
    }
}

TEST(WorkersOnAmd, DevicesAreChosenByItsOwnVariable) {
    const Result<LaunchPlan> plan = make_plan(request({{Flag::kDevices, "1"}}),
                                              amd_machine({"ROCR_VISIBLE_DEVICES=2,3", "HIP_VISIBLE_DEVICES=1,0"}));
    ASSERT_TRUE(plan) << plan.error().message;
    ASSERT_FALSE(plan->fixed_environment.empty());
    EXPECT_EQ(plan->fixed_environment.front().name, "HIP_VISIBLE_DEVICES");
    EXPECT_EQ(plan->fixed_environment.front().value, "0");
}

TEST(WorkersOnOtherMakes, AreNeverOneForEachProcessor) {
    HostFacts host = machine();
    host.gpus = [] {
        GpuInventory inventory;
        inventory.uncounted = "Intel GPUs";
        return inventory;
    };
    EXPECT_EQ(outcome(request({{Flag::kNprocPerNode, "auto"}}), host),
              "--nproc-per-node: n0 has Intel GPUs, which ddlaunch cannot count; give a number, or use cpu to start a "
              "worker on each of the 4 processors");
    EXPECT_EQ(outcome(request({{Flag::kNprocPerNode, "cpu"}}), host), "4");
    EXPECT_EQ(outcome(request({{Flag::kNprocPerNode, "3"}}), host), "3");
}

std::string notes(const Requested& requested, const HostFacts& host) {
    const Result<LaunchPlan> plan = make_plan(requested, host);
    return plan ? join(plan->notes, "\n") : "refused: " + plan.error().message;
}

TEST(MoreWorkersThanGpus, IsSaidBeforeTheyStart) {
    const Requested eight = request({{Flag::kNprocPerNode, "8"}, {Flag::kOmp, "1"}});
    const std::string ordinal = " (\"invalid device ordinal\")";
    EXPECT_EQ(notes(eight, amd_machine()),
              "8 workers, but 4 GPUs are visible: a program that uses LOCAL_RANK as its GPU index fails from local "
              "rank 4 on" +
                  ordinal);
    EXPECT_THAT(notes(eight, machine({}, {"CUDA_VISIBLE_DEVICES=1"})),
                HasSubstr("8 workers, but 1 GPU is visible (CUDA_VISIBLE_DEVICES=1)"));
    EXPECT_EQ(notes(eight, machine({}, {"CUDA_VISIBLE_DEVICES="})), "") << "hidden on purpose";
    EXPECT_EQ(notes(eight, machine()), "") << "nobody has looked";
    EXPECT_EQ(notes(request({{Flag::kNprocPerNode, "cpu"}, {Flag::kOmp, "1"}}), amd_machine()), "");
    EXPECT_EQ(notes(eight, amd_machine({"DS_ACCELERATOR=cpu"})), "");
}

TEST(MoreWorkersThanGpus, NoneIsLeftByTwoListsThatAreAlike) {
    const Requested two = request({{Flag::kNprocPerNode, "2"}, {Flag::kOmp, "1"}});
    EXPECT_THAT(notes(two, amd_machine({"ROCR_VISIBLE_DEVICES=2,3", "HIP_VISIBLE_DEVICES=2,3"})),
                HasSubstr("matches none of them; unset one of the two"));
    EXPECT_EQ(notes(two, amd_machine({"ROCR_VISIBLE_DEVICES=2,3", "HIP_VISIBLE_DEVICES=0,1"})), "");
}

TEST(MoreWorkersThanGpus, IsRefusedWhereEachWasToHaveOne) {
    Requested eight = request({{Flag::kNprocPerNode, "8"}});
    eight.gpu_for_each = "--multi_gpu";
    EXPECT_EQ(
        notes(eight, amd_machine()),
        "refused: --nproc-per-node: 8 workers, but 4 GPUs are visible, and --multi_gpu gives each worker its own; "
        "try 4");
    const Requested virtual_ranks = request({{Flag::kNprocPerNode, "8"}, {Flag::kVirtualLocalRank, "1"}});
    EXPECT_THAT(notes(virtual_ranks, amd_machine()), HasSubstr("and --virtual-local-rank gives each worker its own"));
    Requested deepspeed = request({{Flag::kNprocPerNode, "8"}});
    deepspeed.worker_variables = WorkerVariables::kDeepspeed;
    EXPECT_THAT(notes(deepspeed, amd_machine()), HasSubstr("and deepspeed gives each worker its own"));
}

}  // namespace
}  // namespace ddl::plan::testing
