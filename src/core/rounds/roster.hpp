// Lists the agents that are connected to a coordinator, with what each has reported about itself and its role in the
// current round.
//
// The coordinator owns the roster, which makes no decisions. Code refers to agents by PeerId and never by reference,
// because any call that removes one agent may remove others too.
//
// The roster keeps counts and indexes for the queries that follow every event, so that no event has to walk all nodes.
// To keep these correct, a peer may be changed only through greet() and update().
#pragma once

#include <cstdint>
#include <map>
#include <optional>
#include <set>
#include <string>
#include <vector>

#include "base/ids.hpp"
#include "wire/agent_message.hpp"

namespace ddl::core {

// The fields of a peer that can change while its agent is connected.
struct PeerState {
    // Whether the node runs no workers and could take part in the next round.
    bool ready = false;
    // The port on which the node would serve the workers' store in the next round.
    std::uint16_t store_port = 0;
    // Of the node's workers that are kept alive between rounds, the local rank of the oldest.
    std::optional<int> kept;
    // The number of consecutive rounds that the worker `kept` had been in before the last round.
    int kept_rounds = 0;
    // The node's group rank in the current round. It is unset if the node is not a member.
    std::optional<int> member;
    // The node's group rank in the job's last round, or -1 if it was not in that round.
    int survivor_of = -1;
    // Whether all of the node's ranks in the current round have exited with 0.
    bool finished = false;
    // Whether the node was told to stop.
    bool leaving = false;
    // Whether the node is kept out of rounds because it seems faulty (see core/rounds/sick_nodes.hpp).
    bool excluded = false;
    // If not empty, the node's launcher is about to exit for this reason.
    std::string why_unable;
    // The hardware fault that the node reported in its last Ready message, if any.
    wire::HardwareFault hardware;
};

struct Peer : PeerState {
    // The address of the peer's end of the connection. It is empty for the local agent.
    std::string address;
    // The peer's first message. It is unset until the coordinator has accepted the peer.
    std::optional<wire::Hello> hello;

    [[nodiscard]] bool is_present() const {
        return hello && !leaving;
    }
    [[nodiscard]] bool is_ready_survivor() const {
        return ready && survivor_of >= 0;
    }
    [[nodiscard]] bool is_working() const {
        return member && !finished;
    }
    [[nodiscard]] bool is_ending_workers() const {
        return member && !ready;
    }
    [[nodiscard]] const wire::NodeFacts& node() const {
        return hello->node;
    }
};

class Roster {
public:
    struct Counts {
        int present = 0;
        int ready = 0;
        int ready_survivors = 0;
        int ready_and_healthy = 0;
        int working = 0;
        int ending_workers = 0;
    };

    void add(PeerId id, std::string address);
    void greet(PeerId id, wire::Hello hello);
    Peer remove(PeerId id);

    template <class Change>
    void update(PeerId id, const Change& change) {
        Peer& peer = peers_.at(id);
        count(peer, -1);
        change(static_cast<PeerState&>(peer));
        count(peer, 1);
    }
    template <class Change>
    void update_all(const Change& change) {
        for (const auto& [id, peer] : peers_) {
            update(id, change);
        }
    }

    [[nodiscard]] bool contains(PeerId id) const;
    [[nodiscard]] const Peer& at(PeerId id) const;
    [[nodiscard]] auto begin() const {
        return peers_.begin();
    }
    [[nodiscard]] auto end() const {
        return peers_.end();
    }

    // These two look up peers by incarnation and by node name. They find only peers whose hello has been accepted.
    [[nodiscard]] std::optional<PeerId> find(const std::string& incarnation) const;
    [[nodiscard]] const std::set<PeerId>& named(const std::string& name) const;
    [[nodiscard]] std::vector<PeerId> remote() const;
    [[nodiscard]] std::vector<PeerId> members() const;
    [[nodiscard]] const Counts& counts() const {
        return counts_;
    }
    [[nodiscard]] bool is_present(const std::string& name) const;
    [[nodiscard]] bool awaits_local_hello() const {
        return contains(PeerId::kLocal) && !at(PeerId::kLocal).hello;
    }

private:
    using Index = std::map<std::string, std::set<PeerId>>;

    void count(const Peer& peer, int sign);
    void forget(PeerId id);

    std::map<PeerId, Peer> peers_;
    Counts counts_;
    Index by_name_;
    Index by_incarnation_;
};

}  // namespace ddl::core
