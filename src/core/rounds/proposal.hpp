// A round as the coordinator drafts it from the nodes that are ready, and what each of them is told when it opens.
//
// Pure functions of the roster. The order of the nodes is core/rounds/placement.hpp's.
#pragma once

#include <set>
#include <string>
#include <unordered_map>
#include <vector>

#include "core/rounds/job.hpp"
#include "core/rounds/round_history.hpp"

namespace ddl::core {

struct Proposal {
    wire::RoundConfig config;      // its voters are the mandate's to choose
    std::vector<Candidate> order;  // by group rank
    int restart_count = 0;
    Instant made_at{};
    std::set<PeerId> left_out{};  // as sick
};

[[nodiscard]] Proposal draft_round(const Job& job, const RoundHistory& history, Generation generation,
                                   int restart_count, const std::set<PeerId>& left_out = {});

// By group rank; without leases and the ages of restarts.
[[nodiscard]] std::vector<wire::Assignment> assignments_of(const Job& job, const Proposal& round);
[[nodiscard]] std::unordered_map<std::string, PeerId> members_by_address(const Job& job, const Proposal& round);

// Where other agents reach a remote node.
[[nodiscard]] wire::Contact contact_of(const Job& job, PeerId id);
// Tells whether other nodes can connect to this remote agent.
[[nodiscard]] bool is_reachable(const Job& job, const Peer& peer);

}  // namespace ddl::core
