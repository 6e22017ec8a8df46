// Chooses for each rank the holder, which is the rank that keeps a second copy of its snapshot part. It also chooses
// the heirs, which are the ranks to which a rank may hand its parts when its node leaves.
//
// This code does no I/O, and is called by the resume plan. These rules apply, in order of priority:
// 1. The holder is on another node.
// 2. Each rank holds one copy in memory. If a node has over half of all ranks, its surplus copies are held on disk.
// 3. The holder is on another host and in another rack. If one host or rack has over half of all ranks, that is not
//    possible for all of them, and each rank outside holds one of their copies.
#pragma once

#include <cstdint>
#include <vector>

#include "state/peers/location.hpp"

namespace ddl::state {

struct NodeRanks {
    // The ranks that run on the node. There is at least one.
    std::vector<std::uint64_t> ranks;
    Location location{};
};

struct HolderChoice {
    // The rank that holds the copy. In a job with one node, it is the part's owner itself.
    std::uint64_t holder = 0;
    bool is_surplus = false;
    // Whether the holder is on the same host as the owner, although the job has other hosts.
    bool stays_on_host = false;
    // The ranks on other nodes to which this rank may hand its parts when its node leaves, in order of preference.
    std::vector<std::uint64_t> heirs{};
};

// Returns the choice for each rank, indexed by rank. `nodes` must contain every rank of the job exactly once.
[[nodiscard]] std::vector<HolderChoice> choose_holders(const std::vector<NodeRanks>& nodes);

}  // namespace ddl::state
