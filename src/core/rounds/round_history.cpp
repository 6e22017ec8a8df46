#include "core/rounds/round_history.hpp"

#include <algorithm>
#include <utility>

namespace ddl::core {

RoundHistory::RoundHistory(const std::vector<wire::RoundConfig>& known)
    : last_run_(known.empty() ? Generation{} : known.front().generation) {
    for (const wire::RoundConfig& round : known) {
        last_counter_ = std::max(last_counter_, round.generation.counter);
        largest_round_ = std::max({largest_round_, round.nodes, round.largest_round});
    }
}

void RoundHistory::adopt(Job& job, PeerId id, bool trusted) {
    const wire::Hello& hello = *job.roster.at(id).hello;
    // Number the next round after every round that this agent has seen, because a voting agent refuses a round number
    // unless it is higher than all that it has accepted.
    last_counter_ = std::max(last_counter_, hello.latest().counter);
    if (!trusted) {
        return;
    }
    if (std::pair(hello.last.counter, hello.last.term) > std::pair(last_run_.counter, last_run_.term)) {
        last_run_ = hello.last;
        last_counter_ = std::max(last_counter_, last_run_.counter);
        job.roster.update_all([](PeerState& peer) { peer.survivor_of = -1; });
        if (!job.has_opened()) {
            places_.clear();
        }
    }
    const bool placed = hello.last_group_rank >= 0 && hello.last_group_rank < job.settings.terms.max_nodes;
    if (hello.last.counter == 0 || hello.last != last_run_ || !placed) {
        return;
    }
    job.roster.update(id, [&hello](PeerState& peer) { peer.survivor_of = hello.last_group_rank; });
    if (!job.has_opened()) {
        const auto rank = static_cast<std::size_t>(hello.last_group_rank);
        places_.resize(std::max(places_.size(), rank + 1));
        places_[rank] = {hello.node.name, hello.node.workers, hello.node.switches};
        largest_round_ = std::max(largest_round_, hello.config.largest_round);
    }
}

void RoundHistory::note_opened(const wire::RoundConfig& round, const std::vector<Candidate>& order) {
    last_run_ = round.generation;
    largest_round_ = std::max(largest_round_, round.largest_round);
    places_ = places_of(order);
}

}  // namespace ddl::core
