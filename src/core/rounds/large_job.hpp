// Shortens the failure reports in a job of very many nodes.
//
// When one rank fails, all others fail with it, each with a traceback. Sending all of them to the coordinator and back
// to every node would delay the renewal of leases. So in a large job a node reports only its first death, and only the
// coordinator's node gets the whole report. Agents and the coordinator both use these pure functions.
#pragma once

#include <vector>

#include "wire/agent_message.hpp"

namespace ddl::core {

[[nodiscard]] inline bool is_large(const wire::JobConfig& terms) {
    constexpr int kMostNodesOfASmallJob = 256;
    return terms.max_nodes > kMostNodesOfASmallJob;
}

// Selects the deaths that are sent to another node. `deaths` must be in causal order. The result always includes the
// first cause, and the death that gives the job its exit code.
[[nodiscard]] std::vector<wire::Death> deaths_to_tell(const wire::JobConfig& terms,
                                                      const std::vector<wire::Death>& deaths);

// Returns the shortened verdict that is sent to all nodes except the coordinator's own.
[[nodiscard]] wire::JobOver verdict_to_tell(const wire::JobConfig& terms, wire::JobOver verdict);

}  // namespace ddl::core
