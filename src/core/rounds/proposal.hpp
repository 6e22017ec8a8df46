// Drafts the next round from the nodes that are ready, and builds the assignment that each node gets when the round
// opens.
//
// These are pure functions of the roster. core/rounds/placement.hpp decides the order of the nodes.
#pragma once

#include <set>
#include <string>
#include <unordered_map>
#include <vector>

#include "core/rounds/job.hpp"
#include "core/rounds/round_history.hpp"

namespace ddl::core {

struct Proposal {
    // The round's configuration. Its list of voters is left empty here, and the coordinator's Mandate fills it in.
    wire::RoundConfig config;
    std::vector<Candidate> order;  // The round's nodes, in the order of their group ranks.
    int restart_count = 0;
    Instant made_at{};
    std::set<PeerId> left_out{};  // The ready nodes that are left out because they seem faulty.
};

[[nodiscard]] Proposal draft_round(const Job& job, const RoundHistory& history, Generation generation,
                                   int restart_count, const std::set<PeerId>& left_out = {});

// Returns the assignment of each node, in the order of group ranks. The caller still has to fill in the leases and the
// ages of earlier restarts.
[[nodiscard]] std::vector<wire::Assignment> assignments_of(const Job& job, const Proposal& round);
[[nodiscard]] std::unordered_map<std::string, PeerId> members_by_address(const Job& job, const Proposal& round);

// Returns the address and port at which other agents reach the remote node `id`.
[[nodiscard]] wire::Contact contact_of(const Job& job, PeerId id);
// Tells whether other nodes can connect to this remote agent.
[[nodiscard]] bool is_reachable(const Job& job, const Peer& peer);

}  // namespace ddl::core
