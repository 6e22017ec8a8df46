#include "state/peers/holder_choice.hpp"

#include <algorithm>
#include <bit>
#include <map>
#include <string_view>

namespace ddl::state {
namespace {

constexpr std::size_t kNodesOfSmallJob = 16;
constexpr std::size_t kMinDistantHeirs = 8;

// One rank in the ring of all ranks. Its rack and its host are each identified by the index of their first node.
struct RingEntry {
    std::size_t rack = 0;
    std::size_t host = 0;
    std::size_t node = 0;
    std::uint64_t rank = 0;

    friend auto operator<=>(const RingEntry&, const RingEntry&) = default;
};
using RankRing = std::vector<RingEntry>;

// Orders the ranks so that those of each node, host and rack are adjacent.
RankRing ring_of(const std::vector<NodeRanks>& nodes) {
    std::map<std::string_view, std::size_t> hosts;
    std::map<std::string_view, std::size_t> racks;
    RankRing ring;
    for (std::size_t node = 0; node < nodes.size(); ++node) {
        const std::string& name = nodes[node].location.host;
        const std::size_t host = name.empty() ? node : hosts.emplace(name, node).first->second;
        const std::size_t rack = racks.emplace(nodes[host].location.rack, node).first->second;
        for (const std::uint64_t rank : nodes[node].ranks) {
            ring.push_back({rack, host, node, rank});
        }
    }
    std::ranges::sort(ring);
    return ring;
}

// Each rank's holder is a fixed number of places further along the ring. Returns the smallest such distance that puts
// as many holders as possible outside their owner's node, host and rack.
std::size_t distance_to_holder(const RankRing& ring) {
    std::size_t distance = 0;
    for (const auto group : {&RingEntry::node, &RingEntry::host, &RingEntry::rack}) {
        std::vector<std::size_t> sizes(ring.size());
        for (const RingEntry& entry : ring) {
            ++sizes[entry.*group];
        }
        const std::size_t largest = std::ranges::max(sizes);
        distance = std::max(distance, std::min(largest, ring.size() - largest));
    }
    return distance;
}

std::vector<HolderChoice> holders_along(const RankRing& ring) {
    const std::size_t distance = distance_to_holder(ring);
    const bool has_several_hosts = ring.front().host != ring.back().host;
    std::vector<HolderChoice> choices(ring.size());
    // This counter assigns the surplus copies round-robin to the ranks of the other nodes.
    std::size_t surplus_holder = 0;
    for (std::size_t index = 0; index < ring.size(); ++index) {
        const RingEntry& owner = ring[index];
        std::size_t holder = (index + distance) % ring.size();
        const bool is_surplus = distance > 0 && ring[holder].node == owner.node;
        while (is_surplus && ring[holder].node == owner.node) {
            holder = surplus_holder++ % ring.size();
        }
        choices[owner.rank] = {ring[holder].rank, is_surplus, has_several_hosts && ring[holder].host == owner.host};
    }
    return choices;
}

// Returns the distances along the ring, counted in nodes, at which a rank's heirs are chosen. They are spread evenly
// over the ring. The farthest come first, because neighbouring nodes tend to leave together.
std::vector<std::size_t> distances_to_heirs(std::size_t nodes) {
    const std::size_t count =
        nodes <= kNodesOfSmallJob ? nodes - 1 : std::max<std::size_t>(kMinDistantHeirs, std::bit_width(nodes));
    std::vector<std::size_t> distances;
    for (std::size_t index = 1; index <= count; ++index) {
        distances.push_back(index * nodes / (count + 1));
    }
    std::ranges::sort(distances, std::greater(), [nodes](std::size_t distance) {
        return std::pair(std::min(distance, nodes - distance), distance);
    });
    return distances;
}

void add_heirs(std::vector<HolderChoice>& choices, const RankRing& ring, const std::vector<NodeRanks>& nodes) {
    std::vector<std::size_t> node_order;
    // For each rank, this holds the index of its node in `node_order`.
    std::vector<std::size_t> position(ring.size());
    for (const RingEntry& entry : ring) {
        if (node_order.empty() || node_order.back() != entry.node) {
            node_order.push_back(entry.node);
        }
        position[entry.rank] = node_order.size() - 1;
        choices[choices[entry.rank].holder].heirs.push_back(entry.rank);
    }
    const std::vector<std::size_t> distances = distances_to_heirs(nodes.size());
    for (std::uint64_t rank = 0; rank < choices.size(); ++rank) {
        std::vector<std::uint64_t>& heirs = choices[rank].heirs;
        if (std::ranges::count(heirs, choices[rank].holder) == 0) {
            heirs.push_back(choices[rank].holder);
        }
        for (const std::size_t distance : distances) {
            const std::size_t there = (position[rank] + distance) % nodes.size();
            const std::vector<std::uint64_t>& ranks = nodes[node_order[there]].ranks;
            if (std::ranges::none_of(heirs,
                                     [&position, there](std::uint64_t heir) { return position[heir] == there; })) {
                heirs.push_back(ranks[rank % ranks.size()]);
            }
        }
    }
}

}  // namespace

std::vector<HolderChoice> choose_holders(const std::vector<NodeRanks>& nodes) {
    const RankRing ring = ring_of(nodes);
    std::vector<HolderChoice> choices = holders_along(ring);
    if (nodes.size() > 1) {
        add_heirs(choices, ring, nodes);
    }
    return choices;
}

}  // namespace ddl::state
