#include "core/rounds/overview.hpp"

#include <map>

#include "core/rounds/job.hpp"

namespace ddl::core {
namespace {

wire::NodeState state_of_peer(const Peer& peer, bool round_runs) {
    if (peer.leaving || peer.finished) {
        return peer.leaving ? wire::NodeState::kLeaving : wire::NodeState::kFinished;
    }
    if (round_runs) {
        return peer.member ? wire::NodeState::kRunning : wire::NodeState::kSpare;
    }
    return peer.is_ending_workers() ? wire::NodeState::kStopping : wire::NodeState::kWaiting;
}

}  // namespace

Overview overview_of(const Job& job, const std::vector<FormerPlace>& places, wire::JobState state) {
    Overview view;
    view.status.state = state;
    view.status.generation = job.generation.number();
    view.leavers = job.leavers.size();
    view.status.resized_to = job.resized_to;
    view.sizes = job.snapshot_needs.has_own_checkpoint ? job.sizes_by_flags() : job.sizes();
    std::vector<int> base_ranks;
    for (const FormerPlace& place : places) {
        base_ranks.push_back(view.status.world_size);
        view.status.world_size += place.workers;
    }
    std::multimap<std::size_t, PeerId> order;
    for (const auto& [id, peer] : job.roster) {
        if (peer.hello) {
            order.emplace(peer.member ? static_cast<std::size_t>(*peer.member) : places.size(), id);
        }
    }
    for (const auto& [place, id] : order) {
        const Peer& peer = job.roster.at(id);
        view.peers.push_back(id);
        view.status.nodes.push_back({.name = peer.node().name,
                                     .address = id == PeerId::kLocal ? job.settings.self.address : job.address_of(peer),
                                     .state = state_of_peer(peer, state == wire::JobState::kRunning),
                                     .answered = false,
                                     .coordinator = id == PeerId::kLocal,
                                     .group_rank = peer.member.value_or(-1),
                                     .base_rank = place < places.size() ? base_ranks[place] : -1,
                                     .workers = peer.node().workers});
    }
    return view;
}

}  // namespace ddl::core
