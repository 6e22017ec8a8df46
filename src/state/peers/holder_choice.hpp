// Which rank holds the copy of each rank's part, and to which ranks a leaving node may hand its parts.
//
// Pure; part of the resume plan. The rules, of which an earlier one wins:
// 1. The holder is on another node.
// 2. Each rank holds one copy in memory. If a node has over half of all ranks, its surplus copies are held on disk.
// 3. The holder is on another host and in another rack. If one of those has over half of all ranks, as many of its
//    copies leave it as there are ranks outside.
#pragma once

#include <cstdint>
#include <vector>

#include "state/peers/location.hpp"

namespace ddl::state {

struct NodeRanks {
    std::vector<std::uint64_t> ranks;  // not empty
    Location location{};
};

struct HolderChoice {
    std::uint64_t holder = 0;  // in a job of one node, the rank itself
    bool is_surplus = false;
    bool stays_on_host = false;          // although the job has other hosts
    std::vector<std::uint64_t> heirs{};  // as in ResumeTask
};

// The nodes have each rank from 0 on exactly once. The result is by rank.
[[nodiscard]] std::vector<HolderChoice> choose_holders(const std::vector<NodeRanks>& nodes);

}  // namespace ddl::state
