// Cpus, memory and threads of every worker, on machines of many shapes.
#include "plan/devices/binding.hpp"

#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include <numeric>

#include "base/cpu_list.hpp"
#include "unit/plan/machines.hpp"

namespace ddl::plan::testing {
namespace {

using ::testing::Each;
using ::testing::ElementsAre;
using ::testing::HasSubstr;

using Texts = std::vector<std::string>;

Texts cpus_of(const Result<std::vector<WorkerPlacement>>& placements) {
    if (!placements) {
        return {placements.error().message};
    }
    Texts texts;
    for (const WorkerPlacement& placement : *placements) {
        texts.push_back(cpu_list_text(placement.cpus));
    }
    return texts;
}

BindRequest bind_request(BindMode mode, int workers, std::vector<int> gpu_nodes = {}) {
    BindRequest wanted;
    wanted.mode = mode;
    wanted.workers = workers;
    wanted.gpu_nodes = std::move(gpu_nodes);
    return wanted;
}

struct Case {
    const char* what;
    Shape shape;
    BindMode mode;
    int workers;
    std::vector<int> gpu_nodes;
    Texts cpus;
};

class Binding : public ::testing::TestWithParam<Case> {};

TEST_P(Binding, GivesTheseCpus) {
    const Case& one = GetParam();
    EXPECT_EQ(cpus_of(bind_workers(machine_of(one.shape), bind_request(one.mode, one.workers, one.gpu_nodes))),
              one.cpus)
        << one.what;
}

const Shape kFourCores{};
const Shape kFourCoresSmt{1, 1, 1, 4, 2};
const Shape kTwoSockets{2, 1, 1, 4, 1};
const Shape kThreeNodes{3, 1, 1, 2, 1};

INSTANTIATE_TEST_SUITE_P(
    WithoutGpus, Binding,
    ::testing::Values(
        Case{"one node: everybody everywhere", kFourCores, BindMode::kNuma, 2, {}, {"0-3", "0-3"}},
        Case{"one core each", kFourCores, BindMode::kCores, 4, {}, {"0", "1", "2", "3"}},
        Case{"the first ones get what does not divide", kFourCores, BindMode::kCores, 3, {}, {"0-1", "2", "3"}},
        Case{"both threads of a core stay together", kFourCoresSmt, BindMode::kCores, 2, {}, {"0-1,4-5", "2-3,6-7"}},
        Case{"a lone worker has all", kTwoSockets, BindMode::kNuma, 1, {}, {"0-7"}},
        Case{"a lone worker has all cores", kTwoSockets, BindMode::kCores, 1, {}, {"0-7"}},
        Case{"neighbouring ranks share a node", kTwoSockets, BindMode::kNuma, 4, {}, {"0-3", "0-3", "4-7", "4-7"}},
        Case{"and its cores", kTwoSockets, BindMode::kCores, 4, {}, {"0-1", "2-3", "4-5", "6-7"}},
        Case{"two nodes each", kTwoSocketsOfTwo, BindMode::kNuma, 2, {}, {"0-15,32-47", "16-31,48-63"}},
        Case{"nodes are left to nobody", kThreeNodes, BindMode::kNuma, 2, {}, {"0-1", "2-5"}},
        Case{"an odd worker", kThreeNodes, BindMode::kCores, 4, {}, {"0-1", "2", "3", "4-5"}},
        Case{"sockets",
             kTwoSocketsOfTwo,
             BindMode::kSocket,
             4,
             {},
             {"0-15,32-47", "0-15,32-47", "16-31,48-63", "16-31,48-63"}},
        Case{"caches in turn", {1, 1, 2, 2, 1}, BindMode::kCoreComplex, 3, {}, {"0-1", "2-3", "0-1"}}));

INSTANTIATE_TEST_SUITE_P(
    NearGpus, Binding,
    ::testing::Values(
        Case{"the GPU's node", kTwoSockets, BindMode::kNuma, 2, {1, 0}, {"4-7", "0-3"}},
        Case{"eight GPUs on two sockets",
             {2, 1, 1, 16, 1},
             BindMode::kCores,
             8,
             {0, 0, 0, 0, 1, 1, 1, 1},
             {"0-3", "4-7", "8-11", "12-15", "16-19", "20-23", "24-27", "28-31"}},
        Case{"GPUs on some nodes only", kTwoSocketsOfTwo, BindMode::kNuma, 2, {3, 3}, {"24-31,56-63", "24-31,56-63"}},
        Case{"alternating", kTwoSockets, BindMode::kCores, 4, {0, 1, 0, 1}, {"0-1", "4-5", "2-3", "6-7"}},
        Case{"uneven", kTwoSockets, BindMode::kCores, 3, {0, 1, 1}, {"0-3", "4-5", "6-7"}},
        Case{"one GPU for two", kTwoSockets, BindMode::kCores, 2, {1}, {"4-5", "6-7"}},
        Case{"an unknown place: spread", kTwoSockets, BindMode::kNuma, 2, {-1, 0}, {"0-3", "4-7"}},
        Case{"the GPU's socket", kTwoSocketsOfTwo, BindMode::kSocket, 1, {2}, {"16-31,48-63"}},
        Case{"a cache each",
             kTwoSocketsOfTwo,
             BindMode::kCoreComplex,
             3,
             {1, 1, 1},
             {"8-11,40-43", "12-15,44-47", "8-11,40-43"}},
        Case{"more workers than cores",
             kFourCores,
             BindMode::kCores,
             5,
             {},
             {"5 workers would share the 4 usable cores of NUMA node 0; start fewer, or try --bind=numa"}},
        Case{"a node without cpus of ours",
             kTwoSockets,
             BindMode::kNuma,
             1,
             {7},
             {"visible GPU 0 is at NUMA node 7, where this process may not use any CPU; allocate CPUs there, or remove "
              "the flag"}}));

TEST(Shares, AreForAllGpusWhereTorchrunDoesSo) {
    BindRequest wanted = bind_request(BindMode::kCores, 2, {0, 0, 0, 0});
    EXPECT_THAT(cpus_of(bind_workers(machine_of(kFourCores), wanted)), ElementsAre("0-1", "2-3"));
    wanted.for_all_gpus = true;
    EXPECT_THAT(cpus_of(bind_workers(machine_of(kFourCores), wanted)), ElementsAre("0", "1"));
}

TEST(Restriction, KeepsTheCoresThatMayBeUsed) {
    const Topology rest = restricted_to(machine_of(kFourCoresSmt), {2, 5, 6});
    ASSERT_EQ(rest.cores.size(), 2U);
    EXPECT_EQ(rest.cores[0], (Core{1, {5}, 0, 0, 0}));
    EXPECT_EQ(rest.cores[1], (Core{2, {2, 6}, 0, 0, 0}));
    EXPECT_EQ(rest.nodes, machine_of(kFourCoresSmt).nodes);
    EXPECT_THAT(cpus_of(bind_workers(rest, bind_request(BindMode::kCores, 2))), ElementsAre("5", "2,6"));
    EXPECT_THAT(cpus_of(bind_workers(restricted_to(rest, {}), bind_request(BindMode::kNuma, 1))),
                ElementsAre(HasSubstr("no core that this process may use")));
}

TEST(Restriction, MovesWorkersToWhereTheCoresAre) {
    std::vector<int> allowed(5);  // all of node 0, one core of node 1
    std::iota(allowed.begin(), allowed.end(), 0);
    const Topology rest = restricted_to(machine_of(kTwoSockets), allowed);
    EXPECT_THAT(cpus_of(bind_workers(rest, bind_request(BindMode::kCores, 4))), ElementsAre("0-1", "2", "3", "4"));
}

TEST(Complexes, LargestFirst) {
    const Topology rest = restricted_to(machine_of({1, 1, 3, 3, 1}), {0, 3, 4, 6, 7, 8});
    EXPECT_THAT(cpus_of(bind_workers(rest, bind_request(BindMode::kCoreComplex, 4))),
                ElementsAre("6-8", "3-4", "0", "6-8"));
}

TEST(Memory, IsPreferredWhereOneOfSeveralNodesIsMeant) {
    const auto of = [](const Shape& shape, int workers) {
        return bind_workers(machine_of(shape), bind_request(BindMode::kNuma, workers))->front();
    };
    EXPECT_EQ(of(kTwoSockets, 2).memory, MemoryRule::kPrefer);
    EXPECT_THAT(of(kTwoSockets, 2).memory_nodes, ElementsAre(0));
    EXPECT_EQ(of(kTwoSockets, 1).memory, MemoryRule::kNone) << "two nodes";
    EXPECT_EQ(of(kFourCores, 1).memory, MemoryRule::kNone) << "no other node";
    BindRequest wanted = bind_request(BindMode::kNuma, 2);
    wanted.prefer_local_memory = false;
    EXPECT_EQ(bind_workers(machine_of(kTwoSockets), wanted)->front().memory, MemoryRule::kNone);
}

TEST(Every, CoreHasOneWorkerAtMostAndNoneIsForgotten) {
    for (const Shape& shape : {kFourCores, kFourCoresSmt, kTwoSockets, kThreeNodes, kTwoSocketsOfTwo}) {
        const Topology topology = machine_of(shape);
        for (int workers = 1; workers <= static_cast<int>(topology.cores.size()); ++workers) {
            const auto placements = bind_workers(topology, bind_request(BindMode::kCores, workers));
            ASSERT_TRUE(placements) << placements.error().message;
            std::vector<int> given(topology.cores.size() * static_cast<std::size_t>(shape.threads));
            for (const WorkerPlacement& placement : *placements) {
                for (const int cpu : placement.cpus) {
                    ++given[static_cast<std::size_t>(cpu)];
                }
            }
            EXPECT_THAT(given, Each(1)) << workers << " workers";
        }
    }
}

std::vector<int> threads_of(const Topology& topology, BindMode mode, int workers, double quota = 0) {
    auto placements = *bind_workers(topology, bind_request(mode, workers));
    set_threads(topology, quota, placements);
    std::vector<int> threads;
    for (const WorkerPlacement& placement : placements) {
        threads.push_back(placement.threads);
    }
    return threads;
}

TEST(Threads, AreTheWorkersCores) {
    EXPECT_THAT(threads_of(machine_of(kFourCoresSmt), BindMode::kCores, 2), ElementsAre(2, 2)) << "not their threads";
    EXPECT_THAT(threads_of(machine_of(kFourCores), BindMode::kCores, 3), ElementsAre(2, 1, 1));
    EXPECT_THAT(threads_of(machine_of(kTwoSocketsOfTwo), BindMode::kNuma, 8), Each(4)) << "two share a node";
    EXPECT_THAT(threads_of(machine_of({1, 1, 1, 3, 1}), BindMode::kNuma, 3), Each(1)) << "three thirds";
    EXPECT_THAT(threads_of(machine_of(kFourCores), BindMode::kNuma, 8), Each(1)) << "never none";
    EXPECT_THAT(threads_of(machine_of(kTwoSocketsOfTwo), BindMode::kNuma, 4, 10), Each(2)) << "a quota of 2.5 each";
    EXPECT_THAT(threads_of(machine_of(kFourCores), BindMode::kCores, 2, 0.5), Each(1));
    EXPECT_THAT(threads_of(machine_of(kFourCores), BindMode::kCores, 2, 64), Each(2));
}

}  // namespace
}  // namespace ddl::plan::testing
