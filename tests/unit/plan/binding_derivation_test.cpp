// --devices, --bind, --numa-binding and --omp auto as parts of a plan.
#include "plan/devices/binding_derivation.hpp"

#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include "base/cpu_list.hpp"
#include "base/text.hpp"
#include "plan/dry_run.hpp"
#include "plan/worker_environment.hpp"
#include "support/messages.hpp"
#include "unit/plan/machines.hpp"
#include "unit/plan/plan_fixture.hpp"

namespace ddl::plan::testing {
namespace {

using ::testing::Contains;
using ::testing::ElementsAre;
using ::testing::HasSubstr;
using ::testing::IsEmpty;

// Two sockets of eight cores with two threads each; four GPUs, two at each.
HostFacts server(std::vector<std::string> environment = {}) {
    HostFacts host = machine({}, std::move(environment));
    host.gpus = [] {
        GpuInventory inventory{true, {}};
        for (int i = 0; i < 4; ++i) {
            const std::string number = std::to_string(i);
            inventory.gpus.push_back({"GPU-" + number, "0000:0" + number + ":00.0", "A", false, {}});
        }
        return inventory;
    };
    host.topology = [](const std::vector<std::string>& addresses) -> Result<Topology> {
        Topology topology = machine_of({2, 1, 1, 8, 2});
        for (const std::string& address : addresses) {
            topology.gpu_nodes.push_back(address.empty() ? -1 : address < "0000:02" ? 0 : 1);
        }
        return topology;
    };
    return host;
}

LaunchPlan plan_of(const Requested& requested, const HostFacts& host = server()) {
    const Result<LaunchPlan> plan = make_plan(requested, host);
    EXPECT_TRUE(plan.has_value()) << plan.error().message;
    return plan ? *plan : LaunchPlan{};
}

std::vector<std::string> cpus_of(const LaunchPlan& plan) {
    std::vector<std::string> texts;
    for (const WorkerPlacement& placement : plan.placements) {
        texts.push_back(cpu_list_text(placement.cpus));
    }
    return texts;
}

std::string worker_value(const LaunchPlan& plan, int local_rank, const std::string& name,
                         const std::vector<std::string>& inherited = {}) {
    RankPlace place;
    place.local_rank = local_rank;
    for (const Variable& variable : worker_environment(plan, place, inherited)) {
        if (variable.name == name) {
            return variable.value;
        }
    }
    return "absent";
}

TEST(DevicesFlag, ChoosesAndCounts) {
    const LaunchPlan plan = plan_of(request({{Flag::kDevices, "1,3"}}));
    EXPECT_EQ(plan.workers, 2);
    EXPECT_EQ(worker_value(plan, 1, "CUDA_VISIBLE_DEVICES"), "1,3") << "LOCAL_RANK chooses, as in torchrun";
    EXPECT_EQ(plan_of(request({{Flag::kDevices, "1,3,2"}, {Flag::kNprocPerNode, "gpu"}})).workers, 3);
    EXPECT_EQ(plan_of(request({{Flag::kDevices, "1,3,2"}, {Flag::kNprocPerNode, "2"}})).workers, 2);
    EXPECT_EQ(plan_of(by_variables({{Flag::kDevices, "0"}})).workers, 1);
}

TEST(DevicesFlag, CountsWithinTheVisibleSet) {
    const std::vector<std::string> inherited = {"CUDA_VISIBLE_DEVICES=3,2,0"};
    const LaunchPlan plan = plan_of(request({{Flag::kDevices, "2,0"}}), server(inherited));
    EXPECT_EQ(worker_value(plan, 0, "CUDA_VISIBLE_DEVICES", inherited), "0,3");
    EXPECT_EQ(plan_of(request({{Flag::kNprocPerNode, "gpu"}}), server(inherited)).workers, 3);
    EXPECT_EQ(plan_of(request({{Flag::kNprocPerNode, "auto"}}), server({"CUDA_VISIBLE_DEVICES="})).workers, 4)
        << "none visible: as many as cpus";
}

TEST(DevicesFlag, OneForEachWorker) {
    const LaunchPlan plan = plan_of(request({{Flag::kDevices, "3,1"}, {Flag::kVirtualLocalRank, "1"}}));
    EXPECT_EQ(worker_value(plan, 0, "CUDA_VISIBLE_DEVICES"), "3");
    EXPECT_EQ(worker_value(plan, 1, "CUDA_VISIBLE_DEVICES"), "1");
    EXPECT_EQ(error_of(request({{Flag::kDevices, "3,1"}, {Flag::kVirtualLocalRank, "1"}, {Flag::kNprocPerNode, "3"}}),
                       server()),
              "--devices: 2 devices for 3 workers");
    EXPECT_THAT(plan_of(request({{Flag::kDevices, "3,1"}, {Flag::kNprocPerNode, "3"}})).notes,
                Contains("--devices: 2 devices for 3 workers, which must share them"));
}

TEST(DevicesFlag, SaysWhatIsWrong) {
    EXPECT_EQ(error_of(request({{Flag::kDevices, "4"}}), server()),
              "--devices: \"4\" is not among the 4 visible devices, counted from 0");
    EXPECT_THAT(error_of(by_variables({{Flag::kDevices, "x"}}), server()),
                ::testing::MatchesRegex("DDL_DEVICES: \"x\" .* nor a UUID; .*"));
    EXPECT_EQ(error_of(request({{Flag::kDevices, "0"}}), server({"HIP_VISIBLE_DEVICES=0"})),
              "--devices: HIP_VISIBLE_DEVICES is set; select AMD GPUs with that variable instead");
}

TEST(GpusPerWorker, DividesTheVisibleGpus) {
    const LaunchPlan plan = plan_of(request({{Flag::kGpusPerWorker, "2"}}));
    EXPECT_EQ(plan.workers, 2);
    EXPECT_EQ(worker_value(plan, 0, "CUDA_VISIBLE_DEVICES"), "0,1");
    EXPECT_EQ(worker_value(plan, 1, "CUDA_VISIBLE_DEVICES"), "2,3");
    EXPECT_EQ(worker_value(plan, 1, "LOCAL_RANK"), "1");
    EXPECT_EQ(worker_value(plan, 1, "DDLAUNCH_GPUS_PER_WORKER"), "2");
    EXPECT_THAT(describe(plan, server(), ""), HasSubstr("  devices 2, 3\n"));
    EXPECT_EQ(plan_of(request({{Flag::kGpusPerWorker, "2"}, {Flag::kNprocPerNode, "auto"}})).workers, 2);
    EXPECT_EQ(plan_of(request({{Flag::kGpusPerWorker, "2"}, {Flag::kNprocPerNode, "1"}})).workers, 1);
    EXPECT_THAT(plan_of(request({{Flag::kGpusPerWorker, "3"}})).notes, Contains(HasSubstr("only 3 of the 4 visible")));
}

TEST(GpusPerWorker, CountsWithinTheSelection) {
    const std::vector<std::string> inherited = {"CUDA_VISIBLE_DEVICES=3,2,0,1"};
    const LaunchPlan listed = plan_of(request({{Flag::kGpusPerWorker, "2"}}), server(inherited));
    EXPECT_EQ(worker_value(listed, 0, "CUDA_VISIBLE_DEVICES", inherited), "3,2");
    const LaunchPlan chosen = plan_of(request({{Flag::kGpusPerWorker, "2"}, {Flag::kDevices, "3,1"}}));
    EXPECT_EQ(chosen.workers, 1);
    EXPECT_EQ(worker_value(chosen, 0, "CUDA_VISIBLE_DEVICES"), "3,1");
    EXPECT_EQ(worker_value(plan_of(request({})), 0, "DDLAUNCH_GPUS_PER_WORKER", {"DDLAUNCH_GPUS_PER_WORKER=4"}),
              "absent");
}

TEST(GpusPerWorker, NarrowsTheVariableThatRocmReads) {
    for (const auto& [variable, second] :
         {std::pair{"ROCR_VISIBLE_DEVICES=3,2,1,0", "2,3"}, {"HIP_VISIBLE_DEVICES=3,2,1,0", "1,0"}}) {
        HostFacts host = server({variable});
        host.gpus = [inventory = host.gpus()]() mutable {
            inventory.make = GpuMake::kAmd;
            return inventory;
        };
        const LaunchPlan plan = plan_of(request({{Flag::kGpusPerWorker, "2"}, {Flag::kBind, "numa"}}), host);
        EXPECT_EQ(worker_value(plan, 1, "HIP_VISIBLE_DEVICES", {variable}), second);
        EXPECT_THAT(cpus_of(plan), ElementsAre("8-15,24-31", "0-7,16-23"));
    }
}

TEST(GpusPerWorker, BindsAWorkerNearAllItsGpus) {
    const auto bound = [](const char* each, const char* mode) {
        return plan_of(request({{Flag::kGpusPerWorker, each}, {Flag::kBind, mode}}));
    };
    EXPECT_THAT(cpus_of(bound("2", "numa")), ElementsAre("0-7,16-23", "8-15,24-31"));
    EXPECT_THAT(bound("2", "numa").placements.at(1).memory_nodes, ElementsAre(1));
    EXPECT_THAT(cpus_of(bound("2", "cores")), ElementsAre("0-7,16-23", "8-15,24-31"));
    EXPECT_THAT(cpus_of(bound("4", "numa")), ElementsAre("0-31"));
    EXPECT_EQ(bound("4", "numa").placements.at(0).memory, MemoryRule::kNone);
    const LaunchPlan across =
        plan_of(request({{Flag::kGpusPerWorker, "2"}, {Flag::kBind, "cores"}, {Flag::kDevices, "0,2,1,3"}}));
    EXPECT_THAT(cpus_of(across), ElementsAre("0-3,8-11,16-19,24-27", "4-7,12-15,20-23,28-31"));
}

TEST(GpusPerWorker, SaysWhatIsWrong) {
    const auto error = [](const char* each, const char* workers, const HostFacts& host = server()) {
        return error_of(request({{Flag::kGpusPerWorker, each}, {Flag::kNprocPerNode, workers}}), host);
    };
    EXPECT_EQ(error("2", "3"),
              "--gpus-per-worker: 3 workers with 2 GPUs each, but n0 shows only 4; start at most 2 workers here");
    EXPECT_THAT(error("2", "gpu", server({"CUDA_VISIBLE_DEVICES=1"})),
                HasSubstr("only 1 (CUDA_VISIBLE_DEVICES=1); try 1"));
    EXPECT_THAT(error("1", "auto", server({"CUDA_VISIBLE_DEVICES="})), HasSubstr("shows none"));
    EXPECT_THAT(error("1", "cpu"), HasSubstr("contradicts --nproc-per-node=cpu"));
    EXPECT_THAT(error("0", "1"), HasSubstr("--gpus-per-worker: \"0\""));
    Requested accelerate = request({{Flag::kGpusPerWorker, "2"}});
    accelerate.gpu_for_each = "--multi_gpu";
    EXPECT_THAT(error_of(accelerate, server()), HasSubstr("contradicts --multi_gpu"));
    HostFacts divided = server();
    divided.gpus = [] {
        return GpuInventory{true, {{"GPU-0", "", "A", true, {"MIG-a", "MIG-b"}}}};
    };
    EXPECT_THAT(error("2", "1", divided), HasSubstr("only one MIG instance"));
    EXPECT_EQ(worker_value(plan_of(request({{Flag::kGpusPerWorker, "1"}}), divided), 1, "CUDA_VISIBLE_DEVICES"),
              "MIG-b");
}

TEST(Instances, AreOneForAProcessAndOneForEachWorker) {
    HostFacts host = server();
    host.gpus = [] {
        return GpuInventory{true, {{"GPU-0", "", "A", true, {"MIG-a", "MIG-b"}}}};
    };
    const LaunchPlan shared = plan_of(request({{Flag::kNprocPerNode, "gpu"}}), host);
    EXPECT_EQ(shared.workers, 1);
    EXPECT_THAT(shared.notes, Contains(HasSubstr("2 MIG instances are visible, but drivers before R570")));
    const LaunchPlan own = plan_of(request({{Flag::kNprocPerNode, "gpu"}, {Flag::kVirtualLocalRank, "1"}}), host);
    EXPECT_EQ(own.workers, 2);
    EXPECT_EQ(worker_value(own, 1, "CUDA_VISIBLE_DEVICES"), "MIG-b");
}

TEST(Models, ThatDifferAreWorthAWord) {
    HostFacts host = server();
    host.gpus = [] {
        return GpuInventory{true, {{"GPU-0", "", "A", false, {}}, {"GPU-1", "", "B", false, {}}}};
    };
    const Requested both = request({{Flag::kDevices, "0,1"}});
    EXPECT_THAT(plan_of(both, host).notes, Contains(HasSubstr("set CUDA_DEVICE_ORDER=PCI_BUS_ID")));
    EXPECT_THAT(plan_of(request({{Flag::kDevices, "1"}}), host).notes, Contains(HasSubstr("different GPU models")));
    EXPECT_THAT(plan_of(request({{Flag::kDevices, "GPU-1"}}), host).notes, IsEmpty());
    host.environment.emplace_back("CUDA_DEVICE_ORDER=PCI_BUS_ID");
    host.environment.emplace_back("OMP_NUM_THREADS=1");
    EXPECT_THAT(plan_of(both, host).notes, IsEmpty());
}

TEST(Models, ThatDifferAreOrderedForBindingIfAllWork) {
    const auto order = [](const char* workers, const char* bind, const std::vector<std::string>& inherited = {}) {
        HostFacts host = server(inherited);
        host.gpus = [] {
            return GpuInventory{true, {{"GPU-0", "", "A", false, {}}, {"GPU-1", "", "B", false, {}}}};
        };
        const LaunchPlan plan = plan_of(request({{Flag::kNprocPerNode, workers}, {Flag::kBind, bind}}), host);
        return worker_value(plan, 0, "CUDA_DEVICE_ORDER", inherited);
    };
    EXPECT_EQ(order("gpu", "numa"), "PCI_BUS_ID");
    EXPECT_EQ(order("gpu", "none"), "absent");
    EXPECT_EQ(order("1", "numa"), "absent") << "it would move the worker to the slower GPU";
    EXPECT_EQ(order("2", "numa", {"CUDA_VISIBLE_DEVICES=0"}), "absent");
    EXPECT_EQ(order("gpu", "numa", {"CUDA_DEVICE_ORDER=FASTEST_FIRST"}), "FASTEST_FIRST");
}

TEST(BindFlag, NeedsToBeAskedFor) {
    HostFacts host = server();
    host.gpus = []() -> GpuInventory {
        ADD_FAILURE() << "nobody asked for GPUs";
        return {};
    };
    host.topology = [](const std::vector<std::string>&) -> Result<Topology> {
        ADD_FAILURE() << "nobody asked for the topology";
        return Topology{};
    };
    EXPECT_THAT(plan_of(request({{Flag::kNprocPerNode, "2"}}), host).placements, IsEmpty());
    EXPECT_THAT(plan_of(request({{Flag::kNprocPerNode, "2"}, {Flag::kBind, "none"}}), host).placements, IsEmpty());
}

TEST(BindFlag, FollowsTheDevices) {
    EXPECT_THAT(cpus_of(plan_of(request({{Flag::kNprocPerNode, "4"}, {Flag::kBind, "cores"}}))),
                ElementsAre("0-3,16-19", "4-7,20-23", "8-11,24-27", "12-15,28-31"));
    EXPECT_THAT(cpus_of(plan_of(request({{Flag::kDevices, "3,0"}, {Flag::kBind, "numa"}}))),
                ElementsAre("8-15,24-31", "0-7,16-23"));
    EXPECT_THAT(cpus_of(plan_of(request({{Flag::kNprocPerNode, "gpu"}, {Flag::kBind, "cores"}}),
                                server({"CUDA_VISIBLE_DEVICES=3,2"}))),
                ElementsAre("8-11,24-27", "12-15,28-31"));
    EXPECT_THAT(cpus_of(plan_of(request({{Flag::kNprocPerNode, "2"}, {Flag::kBind, "list:0-3"}}))),
                ElementsAre("0-1", "2-3"));
}

TEST(BindFlag, SetsMemoryButTorchrunsDoesNot) {
    const LaunchPlan ours = plan_of(request({{Flag::kNprocPerNode, "4"}, {Flag::kBind, "numa"}}));
    const LaunchPlan theirs = plan_of(request({{Flag::kNprocPerNode, "4"}, {Flag::kNumaBinding, "node"}}));
    EXPECT_EQ(cpus_of(ours), cpus_of(theirs));
    EXPECT_EQ(ours.placements.back().memory, MemoryRule::kPrefer);
    EXPECT_EQ(theirs.placements.back().memory, MemoryRule::kNone);
}

TEST(BindFlag, TorchrunsKindsShareANodeAmongAllGpus) {
    EXPECT_THAT(cpus_of(plan_of(request({{Flag::kNprocPerNode, "1"}, {Flag::kNumaBinding, "exclusive"}}))),
                ElementsAre("0-3,16-19"));
    EXPECT_THAT(cpus_of(plan_of(request({{Flag::kNprocPerNode, "1"}, {Flag::kBind, "cores"}}))),
                ElementsAre("0-7,16-23"));
    EXPECT_THAT(cpus_of(plan_of(request({{Flag::kNumaBinding, "socket"}}))), ElementsAre("0-7,16-23"));
    EXPECT_THAT(cpus_of(plan_of(request({{Flag::kNumaBinding, "core-complex"}}))), ElementsAre("0-7,16-23"));
}

TEST(BindFlag, SaysWhatIsWrong) {
    const auto error = [](std::initializer_list<Given> given) {
        return error_of(request(given), server());
    };
    EXPECT_EQ(error({{Flag::kBind, "core"}}),
              "--bind: \"core\" is not one of numa, socket, cores, core-complex, list:CPUS, none");
    EXPECT_EQ(error({{Flag::kNumaBinding, "numa"}}),
              "--numa-binding: \"numa\" is not one of node, socket, exclusive, core-complex");
    EXPECT_EQ(error({{Flag::kNumaBinding, "node"}, {Flag::kBind, "numa"}}),
              "--bind: given together with --numa-binding; keep one of them");
    EXPECT_EQ(error({{Flag::kBind, "list:3-1"}}), "--bind: " + messages::of(parse_cpu_list("3-1")));
    EXPECT_THAT(error({{Flag::kBind, "list:31-32"}}), ::testing::StartsWith("--bind: cpu 32 of 31-32 "));
    EXPECT_THAT(error({{Flag::kBind, "cores"}, {Flag::kNprocPerNode, "40"}}),
                ::testing::MatchesRegex("--bind: 20 workers .* 8 usable cores .* node 0; .*--bind=numa"));
    HostFacts without = server();
    without.topology = [](const std::vector<std::string>&) -> Result<Topology> {
        return fail("no module");
    };
    EXPECT_EQ(error_of(request({{Flag::kBind, "numa"}}), without), "--bind: no module");
}

TEST(Omp, AutoTakesBindingAndQuotaIntoAccount) {
    const Requested unbound = request({{Flag::kNprocPerNode, "2"}, {Flag::kOmp, "auto"}});
    const Requested bound = request({{Flag::kNprocPerNode, "3"}, {Flag::kOmp, "auto"}, {Flag::kBind, "cores"}});
    HostFacts host = server();
    host.cpus = 32;
    host.cores = [] {
        return 16;
    };
    EXPECT_EQ(worker_value(plan_of(unbound, host), 0, "OMP_NUM_THREADS"), "8") << "cores, not their threads";
    EXPECT_EQ(worker_value(plan_of(bound, host), 0, "OMP_NUM_THREADS"), "4");
    EXPECT_EQ(worker_value(plan_of(bound, host), 2, "OMP_NUM_THREADS"), "8") << "alone at its node";
    host.cpu_quota = [] {
        return 5.0;
    };
    EXPECT_EQ(worker_value(plan_of(unbound, host), 0, "OMP_NUM_THREADS"), "2");
    EXPECT_EQ(worker_value(plan_of(bound, host), 2, "OMP_NUM_THREADS"), "1");
}

TEST(Omp, EveryCpuOfAListCounts) {
    const Requested listed =
        request({{Flag::kNprocPerNode, "2"}, {Flag::kOmp, "auto"}, {Flag::kBind, "list:0-1,16-17"}});
    EXPECT_EQ(worker_value(plan_of(listed), 0, "OMP_NUM_THREADS"), "2") << "two cores each, or one core's two threads";
    EXPECT_EQ(worker_value(plan_of(listed), 1, "OMP_NUM_THREADS"), "2");
    HostFacts host = server();
    host.cpu_quota = [] {
        return 2.5;
    };
    EXPECT_EQ(worker_value(plan_of(listed, host), 1, "OMP_NUM_THREADS"), "1");
}

TEST(Omp, StaysTorchrunsWithoutAuto) {
    const Requested bound = request({{Flag::kNprocPerNode, "2"}, {Flag::kBind, "cores"}});
    EXPECT_EQ(worker_value(plan_of(bound), 0, "OMP_NUM_THREADS"), "1");
    const Requested named = request({{Flag::kNprocPerNode, "2"}, {Flag::kBind, "cores"}, {Flag::kOmp, "6"}});
    EXPECT_EQ(worker_value(plan_of(named), 1, "OMP_NUM_THREADS"), "6");
}

TEST(DryRunOfBinding, ShowsCpusAndDevices) {
    const HostFacts host = server();
    const std::string text = describe(plan_of(request({{Flag::kDevices, "3,0"}, {Flag::kBind, "cores"}})), host);
    EXPECT_THAT(text, HasSubstr("  devices           3, 0\n  binding           --bind cores\n"));
    EXPECT_THAT(text, HasSubstr("worker 0: /usr/bin/python3 -u train.py\n  device 3\n  cpus 8-15,24-31, memory "
                                "preferably of NUMA node 1\n"));
    EXPECT_THAT(text, HasSubstr("  device 0\n  cpus 0-7,16-23, memory preferably of NUMA node 0\n"));
}

}  // namespace
}  // namespace ddl::plan::testing
