// The rules of holder_choice.hpp, on random clusters.
#include "state/peers/holder_choice.hpp"

#include <gmock/gmock.h>

#include <algorithm>
#include <map>
#include <random>
#include <set>

namespace ddl::state {
namespace {

struct Cluster {
    std::vector<NodeRanks> nodes;
    std::vector<std::size_t> node_of;  // these three by rank
    std::vector<std::size_t> host_of;
    std::vector<std::size_t> rack_of;

    void add_node(std::size_t ranks, std::size_t host, std::size_t rack) {
        NodeRanks& node = nodes.emplace_back(NodeRanks{{}, {std::to_string(host), std::to_string(rack)}});
        while (node.ranks.size() < ranks) {
            node.ranks.push_back(node_of.size());
            node_of.push_back(nodes.size() - 1);
            host_of.push_back(host);
            rack_of.push_back(rack);
        }
    }
};

Cluster random_cluster(unsigned seed) {
    std::mt19937 random(seed);
    const std::size_t hosts = 1 + (random() % 12);
    const std::size_t racks = 1 + (random() % 4);
    Cluster cluster;
    for (std::size_t left = 2 + (random() % (seed % 2 == 0 ? 3 : 15)); left > 0; --left) {
        const std::size_t host = random() % hosts;
        cluster.add_node(1 + (random() % 8), host, host % racks);
    }
    return cluster;
}

// How many ranks of one group find no partner outside it.
std::size_t excess_of(const std::vector<std::size_t>& group_of) {
    std::map<std::size_t, std::size_t> sizes;
    std::size_t largest = 0;
    for (const std::size_t group : group_of) {
        largest = std::max(largest, ++sizes[group]);
    }
    return std::max(2 * largest, group_of.size()) - group_of.size();
}

std::size_t copies_within(const std::vector<std::size_t>& group_of, const std::vector<HolderChoice>& choices) {
    std::size_t count = 0;
    for (std::size_t rank = 0; rank < choices.size(); ++rank) {
        count += group_of[rank] == group_of[choices[rank].holder] ? 1U : 0U;
    }
    return count;
}

TEST(HolderChoice, CopiesLeaveTheirNodeAndWherePossibleTheirHostAndRack) {
    for (unsigned seed = 0; seed < 3000; ++seed) {
        const Cluster cluster = random_cluster(seed);
        const std::vector<HolderChoice> choices = choose_holders(cluster.nodes);
        ASSERT_EQ(copies_within(cluster.node_of, choices), 0U) << seed;
        ASSERT_LE(copies_within(cluster.host_of, choices), excess_of(cluster.host_of)) << seed;
        ASSERT_LE(copies_within(cluster.rack_of, choices), excess_of(cluster.rack_of)) << seed;
    }
}

TEST(HolderChoice, ARankHoldsOneCopyInMemoryAndTheDiskOnlyWhatIsLeft) {
    for (unsigned seed = 0; seed < 3000; ++seed) {
        const Cluster cluster = random_cluster(seed);
        std::set<std::uint64_t> holders;
        for (const HolderChoice& choice : choose_holders(cluster.nodes)) {
            ASSERT_TRUE(choice.is_surplus || holders.insert(choice.holder).second) << seed;
        }
        ASSERT_EQ(cluster.node_of.size() - holders.size(), excess_of(cluster.node_of)) << seed;
    }
}

TEST(HolderChoice, HeirsBeginWithThePartnersAndCoverASmallJob) {
    for (unsigned seed = 0; seed < 500; ++seed) {
        const Cluster cluster = random_cluster(seed);
        const std::vector<HolderChoice> choices = choose_holders(cluster.nodes);
        for (std::size_t rank = 0; rank < choices.size(); ++rank) {
            const auto& heirs = choices[rank].heirs;
            const auto is_partner = [&choices, rank](std::uint64_t other) {
                return choices[other].holder == rank || choices[rank].holder == other;
            };
            ASSERT_TRUE(std::ranges::is_partitioned(heirs, is_partner)) << seed;
            ASSERT_EQ(std::ranges::count(heirs, choices[rank].holder), 1) << seed;
            ASSERT_EQ(std::ranges::count(choices[choices[rank].holder].heirs, rank), 1) << seed;
            std::set<std::size_t> nodes;
            for (const std::uint64_t heir : heirs) {
                nodes.insert(cluster.node_of[heir]);
            }
            ASSERT_TRUE(nodes.size() == cluster.nodes.size() - 1 && !nodes.contains(cluster.node_of[rank])) << seed;
        }
    }
}

TEST(HolderChoice, ALargeJobHasFewHeirsThatReachEveryRack) {
    Cluster cluster;
    for (std::size_t node = 0; node < 4096; ++node) {
        cluster.add_node(2, node, node % 8);
    }
    for (const HolderChoice& choice : choose_holders(cluster.nodes)) {
        std::set<std::size_t> racks;
        for (const std::uint64_t heir : choice.heirs) {
            racks.insert(cluster.rack_of[heir]);
        }
        ASSERT_LE(choice.heirs.size(), 15U);
        ASSERT_GE(racks.size(), 7U);
    }
}

TEST(HolderChoice, WithoutATopologyTheNextNodeHolds) {
    const std::vector<HolderChoice> choices = choose_holders({{{0, 1}}, {{2, 3}}, {{4, 5}}});
    for (std::size_t rank = 0; rank < 6; ++rank) {
        EXPECT_EQ(choices[rank].holder, (rank + 2) % 6);
    }
    const HolderChoice alone = choose_holders({NodeRanks{{0, 1}}}).back();
    EXPECT_TRUE(alone.holder == 1 && !alone.is_surplus && alone.heirs.empty());
}

}  // namespace
}  // namespace ddl::state
