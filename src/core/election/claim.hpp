// Defines a node's claim to be the coordinator, which agents pass on to each other, and decides which of two claims
// wins. Every node decides in the same way, so if two coordinators hear of each other, exactly one of them remains.
#pragma once

#include <tuple>

#include "base/ids.hpp"
#include "wire/agent_message.hpp"

namespace ddl::core {

struct Claim {
    wire::Contact leader;
    Term term = 0;        // 0 if the leader was not elected, and leads because it listens at the rendezvous endpoint
    bool opened = false;  // whether the leader has opened a round
    Generation awaits{};  // until the leader has opened a round, this is the earlier round whose nodes it waits for
};

// Whether the claim `one` wins over `other`. The later term wins. Two coordinators can have the same term only if they
// started the job independently of each other; the remaining fields then break the tie.
[[nodiscard]] inline bool outranks(const Claim& one, const Claim& other) {
    if (one.term != other.term || one.leader.incarnation == other.leader.incarnation) {
        return one.term > other.term;
    }
    return (one.term > 0 || (one.opened && !other.opened)) &&
           std::tie(one.opened, one.awaits, one.leader.incarnation) >
               std::tie(other.opened, other.awaits, other.leader.incarnation);
}

}  // namespace ddl::core
