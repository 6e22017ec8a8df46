// --bind=list, which is DeepSpeed's --bind_cores_to_rank.
#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include "base/cpu_list.hpp"
#include "plan/devices/binding.hpp"
#include "unit/plan/machines.hpp"

namespace ddl::plan::testing {
namespace {

// "0-3 bind 0", by worker.
std::vector<std::string> shares(const Topology& topology, int workers, const std::vector<int>& cpus = {}) {
    const auto placements = share_cpus(topology, workers, cpus);
    if (!placements) {
        return {placements.error().message};
    }
    std::vector<std::string> texts;
    for (const WorkerPlacement& placement : *placements) {
        const std::string rule = placement.memory == MemoryRule::kBind     ? " bind "
                                 : placement.memory == MemoryRule::kPrefer ? " prefer "
                                                                           : "";
        texts.push_back(cpu_list_text(placement.cpus) + rule + cpu_list_text(placement.memory_nodes));
    }
    return texts;
}

using ::testing::ElementsAre;

TEST(CpuShares, AreEqualAndTheRestIsUnused) {
    const Topology one_node = machine_of({1, 1, 1, 8, 1});
    EXPECT_THAT(shares(one_node, 2), ElementsAre("0-3", "4-7"));
    EXPECT_THAT(shares(one_node, 3), ElementsAre("0-1", "2-3", "4-5"));
    EXPECT_THAT(shares(one_node, 2, {1, 3, 4, 5, 7}), ElementsAre("1,3", "4-5"));
    EXPECT_THAT(shares(one_node, 9), ElementsAre("8 cpus for 9 workers; every worker needs one"));
    EXPECT_THAT(shares(one_node, 1, {6, 7, 8}), ElementsAre("cpu 8 of 6-8 is outside this process's CPU affinity"));
}

TEST(CpuShares, UseOneThreadOfEachCoreUnlessTold) {
    const Topology threads = machine_of({1, 1, 1, 2, 2});
    EXPECT_THAT(shares(threads, 2), ElementsAre("0", "1"));
    EXPECT_THAT(shares(threads, 2, {0, 1, 2, 3}), ElementsAre("0-1", "2-3"));
    EXPECT_THAT(shares(restricted_to(threads, {2, 3}), 2), ElementsAre("2", "3"));
}

TEST(CpuShares, BindMemoryWhereTheyLieInOneNode) {
    const Topology two = machine_of({2, 1, 1, 3, 1});
    EXPECT_THAT(shares(two, 2), ElementsAre("0-2 bind 0", "3-5 bind 1"));
    EXPECT_THAT(shares(two, 3), ElementsAre("0-1 bind 0", "2-3", "4-5 bind 1")) << "the middle one straddles";
}

TEST(CpuShares, PreferFastMemoryThatHasNoCpus) {
    Topology fast = machine_of({2, 1, 1, 2, 1});
    fast.nodes.push_back({2, {}});
    fast.nodes.push_back({3, {}});
    EXPECT_THAT(shares(fast, 2), ElementsAre("0-1 prefer 2", "2-3 prefer 3"));
    fast.nodes.pop_back();  // three nodes, one without cpus: not such a machine
    EXPECT_THAT(shares(fast, 2), ElementsAre("0-1 bind 0", "2-3 bind 1"));
}

TEST(CpuShares, BindToAllNodesWithTheSameCpus) {
    Topology fake = machine_of({2, 1, 1, 2, 1});
    fake.nodes = {{0, {0, 1}}, {1, {0, 1}}, {2, {2, 3}}, {3, {2, 3}}};
    EXPECT_THAT(shares(fake, 2), ElementsAre("0-1 bind 0-1", "2-3 bind 2-3"));
}

}  // namespace
}  // namespace ddl::plan::testing
