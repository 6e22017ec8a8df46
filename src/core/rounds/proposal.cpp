#include "core/rounds/proposal.hpp"

#include <algorithm>
#include <set>
#include <string>

#include "base/loopback.hpp"

namespace ddl::core {
namespace {

// Returns an address for a node that all other nodes can use. An agent on the coordinator's host may have connected
// from 127.0.0.1, which other hosts cannot use to reach it, so a loopback address is replaced by this host's own.
std::string seen_by_all(const Job& job, const std::string& address) {
    const std::string& own = job.settings.self.address;
    return is_loopback(address) && !is_loopback(own) && !own.empty() ? own : address;
}

// Whether the node reaches the coordinator through a forwarded port, as with ssh -L. Such a node has connected to its
// own loopback address, although it is on another host.
bool is_forwarded(const Job& job, const wire::NodeFacts& node) {
    const std::vector<std::string>& own = job.settings.own_addresses;
    return is_loopback(node.connection_address) && !own.empty() &&
           std::ranges::any_of(node.addresses,
                               [&own](const std::string& one) { return std::ranges::count(own, one) == 0; });
}

std::string master_address(const Job& job, const Candidate& first) {
    if (!first.facts.announced_address.empty()) {
        return first.facts.announced_address;
    }
    return first.owns_endpoint ? job.settings.endpoint_host : seen_by_all(job, first.facts.connection_address);
}

// Whether the coordinator sees the node under another address than the node's own, as it does behind NAT.
bool is_translated(const Job& job, const Candidate& node) {
    return node.peer != PeerId::kLocal && job.roster.at(node.peer).address != node.facts.connection_address;
}

std::vector<std::string> store_clients(const Job& job, const std::vector<Candidate>& order) {
    std::set<std::string> addresses;
    for (const Candidate& candidate : order) {
        const std::string& seen = job.roster.at(candidate.peer).address;
        if (is_translated(job, candidate)) {
            addresses.emplace(wire::kSeenTranslated);
        }
        addresses.insert(seen);
        addresses.insert(candidate.facts.addresses.begin(), candidate.facts.addresses.end());
    }
    addresses.erase("");
    return {addresses.begin(), addresses.end()};
}

std::vector<Candidate> ready_candidates(const Job& job, const std::set<PeerId>& left_out) {
    // If any node of the last round is here, ignore the workers that other nodes have kept alive. Those workers missed
    // the last round as spares, so their state is outdated and must not be copied to other ranks.
    const bool survivors = std::any_of(job.roster.begin(), job.roster.end(),
                                       [](const auto& entry) { return entry.second.survivor_of >= 0; });
    std::vector<Candidate> all;
    for (const auto& [id, peer] : job.roster) {
        if (!peer.ready || left_out.contains(id)) {
            continue;
        }
        const bool local = id == PeerId::kLocal;
        const wire::NodeFacts& node = peer.node();
        all.push_back({id, node, local, local || is_reachable(job, peer), peer.survivor_of,
                       survivors && peer.survivor_of < 0 ? std::nullopt : peer.kept, peer.kept_rounds});
        if (job.settings.terms.backend == "static" && (local || node.requested_rank == 0)) {
            // With the static backend the workers' store is at the endpoint, so the coordinator's node must get rank 0.
            all.back().facts.requested_rank = local ? std::optional(0) : std::nullopt;
        }
    }
    return all;
}

}  // namespace

Proposal draft_round(const Job& job, const RoundHistory& history, Generation generation, int restart_count,
                     const std::set<PeerId>& left_out) {
    std::vector<Candidate> candidates = ready_candidates(job, left_out);
    const int size = job.size_with(static_cast<int>(candidates.size()));
    std::vector<Candidate> order = place(std::move(candidates), history.places(), static_cast<std::size_t>(size));
    const bool takes_part =
        std::any_of(order.begin(), order.end(), [](const Candidate& node) { return node.peer == PeerId::kLocal; });
    return {{generation, {}, takes_part ? size : size + 1, std::max(history.largest_round(), size)},
            std::move(order),
            restart_count,
            job.now,
            left_out};
}

std::vector<wire::Assignment> assignments_of(const Job& job, const Proposal& round) {
    std::vector<wire::Assignment> assignments = assign_ranks(round.order);
    for (wire::Assignment& assignment : assignments) {
        assignment.generation = round.config.generation;
        assignment.config = round.config;
        assignment.master_addr = master_address(job, round.order.front());
        assignment.master_port = job.roster.at(round.order.front().peer).store_port;
    }
    assignments.front().serves_store = true;
    assignments.front().store_clients = store_clients(job, round.order);
    for (std::size_t i = 1; i < assignments.size(); ++i) {
        // The coordinator's node needs the list of clients too, because it serves a store on its rendezvous port.
        if (round.order[i].peer == PeerId::kLocal) {
            assignments[i].store_clients = assignments.front().store_clients;
        }
    }
    return assignments;
}

// Maps each address of the round's nodes to its peer. Several nodes may list the same address, such as that of a
// container bridge. The node that has actually connected from the address then takes precedence. If several
// have, a node behind NAT comes first, because only its agent knows that the sockets at this address may be out of
// sight.
std::unordered_map<std::string, PeerId> members_by_address(const Job& job, const Proposal& round) {
    std::unordered_map<std::string, PeerId> members;
    std::set<std::string> translated;
    for (const Candidate& node : round.order) {
        const std::string& seen = job.roster.at(node.peer).address;
        if (!translated.contains(seen)) {
            members[seen] = node.peer;
        }
        if (is_translated(job, node)) {
            translated.insert(seen);
        }
        for (const std::string& address : node.facts.addresses) {
            members.try_emplace(address, node.peer);
        }
    }
    members.erase("");
    return members;
}

bool is_reachable(const Job& job, const Peer& peer) {
    const wire::NodeFacts& node = peer.node();
    return !node.announced_address.empty() ||
           (node.connection_address == job.address_of(peer) && !is_forwarded(job, node));
}

wire::Contact contact_of(const Job& job, PeerId id) {
    const Peer& peer = job.roster.at(id);
    const wire::NodeFacts& node = peer.node();
    return {node.name, node.incarnation,
            node.announced_address.empty() ? seen_by_all(job, job.address_of(peer)) : node.announced_address,
            node.hub_port};
}

}  // namespace ddl::core
