// A node's claim to coordinate, as agents pass it on, and which of two claims wins. Every node decides that in the same
// way, so two coordinators that hear of each other end as one.
#pragma once

#include <tuple>

#include "base/ids.hpp"
#include "wire/agent_message.hpp"

namespace ddl::core {

struct Claim {
    wire::Contact leader;
    Term term = 0;        // 0: it was not elected; it listens at the endpoint
    bool opened = false;  // it has opened a round
    Generation awaits{};  // until then: the round whose nodes it waits for
};

// The later term wins. Two coordinators share a term only if their jobs began apart.
[[nodiscard]] inline bool outranks(const Claim& one, const Claim& other) {
    if (one.term != other.term || one.leader.incarnation == other.leader.incarnation) {
        return one.term > other.term;
    }
    return (one.term > 0 || (one.opened && !other.opened)) &&
           std::tie(one.opened, one.awaits, one.leader.incarnation) >
               std::tie(other.opened, other.awaits, other.leader.incarnation);
}

}  // namespace ddl::core
