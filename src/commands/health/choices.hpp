// Chooses which pairs of nodes `ddlaunch test` measures, and on which network interface.
//
// This file does no I/O. Each node computes its own partners (the nodes with which it tests a link), and no node has
// more than four of them.
#pragma once

#include <string>
#include <string_view>
#include <vector>

namespace ddl::commands::health {

// Returns the nodes with which `node` tests a link: its two neighbours in the ring of all nodes, and the node opposite
// to it. If every node visits its partners one at a time in the returned order, all pairs are done after five turns.
// With an odd number of nodes, one node has two opposite nodes.
[[nodiscard]] std::vector<int> partners(int node, int nodes);

// Returns the first interface in `names` that NCCL would use if NCCL_SOCKET_IFNAME had the value `setting`, which may
// be empty. Returns an empty string if NCCL would use none of them.
[[nodiscard]] std::string nccl_interface(std::string_view setting, const std::vector<std::string>& names);

// Returns the first interface in `setting`, the value of GLOO_SOCKET_IFNAME. Returns an empty string if `setting` lists
// any interface that is not in `names`.
[[nodiscard]] std::string gloo_interface(std::string_view setting, const std::vector<std::string>& names);

}  // namespace ddl::commands::health
