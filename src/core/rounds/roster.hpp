// The agents that are connected to a coordinator: what each has said of itself, and its part in the current round.
//
// Owned by the coordinator. Agents are passed around by PeerId, never by reference: any call that removes one may
// remove others, too. Decides nothing.
#pragma once

#include <cstdint>
#include <map>
#include <optional>
#include <string>
#include <vector>

#include "base/ids.hpp"
#include "wire/agent_message.hpp"

namespace ddl::core {

struct Peer {
    std::string address;               // its end of the connection; empty for the local agent
    std::optional<wire::Hello> hello;  // empty until it is welcomed
    bool ready = false;                // no worker runs there, and it could take part in a round
    std::uint16_t store_port = 0;      // where it would serve that round's store
    std::optional<int> kept;           // the lowest local rank whose worker has stayed
    std::optional<int> member;         // its group rank in the current round
    int survivor_of = -1;              // its group rank in the job's last round
    bool finished = false;             // all its ranks of the current round have exited 0
    bool leaving = false;              // it was told to stop
    std::string why_unable;            // why its launcher is about to end

    [[nodiscard]] bool is_present() const {
        return hello && !leaving;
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
    void add(PeerId id, std::string address);
    Peer remove(PeerId id);

    [[nodiscard]] bool contains(PeerId id) const;
    [[nodiscard]] Peer& at(PeerId id);
    [[nodiscard]] const Peer& at(PeerId id) const;
    [[nodiscard]] auto begin() {
        return peers_.begin();
    }
    [[nodiscard]] auto end() {
        return peers_.end();
    }
    [[nodiscard]] auto begin() const {
        return peers_.begin();
    }
    [[nodiscard]] auto end() const {
        return peers_.end();
    }

    [[nodiscard]] std::optional<PeerId> find(const std::string& incarnation) const;  // among those that were welcomed
    [[nodiscard]] std::vector<PeerId> remote() const;
    [[nodiscard]] std::vector<PeerId> members() const;
    [[nodiscard]] int count_ready() const;
    [[nodiscard]] int count_present() const;
    [[nodiscard]] bool any(bool (Peer::*property)() const) const;
    [[nodiscard]] bool is_present(const std::string& name) const;
    [[nodiscard]] bool awaits_local_hello() const {
        return contains(PeerId::kLocal) && !at(PeerId::kLocal).hello;
    }

private:
    std::map<PeerId, Peer> peers_;
};

}  // namespace ddl::core
