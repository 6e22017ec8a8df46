// The agents that are connected to a coordinator: what each has said of itself, and its part in the current round.
//
// Owned by the coordinator. Agents are passed around by PeerId, never by reference: any call that removes one may
// remove others, too. Decides nothing.
//
// What is asked after every event is counted and indexed, so that no event has to walk all nodes. For that reason a
// peer changes only through greet() and update().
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

// All that changes while an agent is connected.
struct PeerState {
    bool ready = false;            // no worker runs there, and it could take part in a round
    std::uint16_t store_port = 0;  // where it would serve that round's store
    std::optional<int> kept;       // the local rank whose worker has stayed longest
    int kept_rounds = 0;           // as in wire::Ready
    std::optional<int> member;     // its group rank in the current round
    int survivor_of = -1;          // its group rank in the job's last round
    bool finished = false;         // all its ranks of the current round have exited 0
    bool leaving = false;          // it was told to stop
    bool excluded = false;         // see core/rounds/sick_nodes.hpp
    std::string why_unable;        // why its launcher is about to end
    wire::HardwareFault hardware;  // as in its last Ready
};

struct Peer : PeerState {
    std::string address;               // its end of the connection; empty for the local agent
    std::optional<wire::Hello> hello;  // empty until it is welcomed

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

    [[nodiscard]] std::optional<PeerId> find(const std::string& incarnation) const;  // among those that were welcomed
    [[nodiscard]] const std::set<PeerId>& named(const std::string& name) const;      // likewise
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
