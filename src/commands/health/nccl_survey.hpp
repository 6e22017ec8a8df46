// Runs the NCCL all-reduces of `ddlaunch test`: on each GPU alone, within the node, and with each partner node.
//
// Every worker calls survey_nccl(), which blocks. For each all-reduce, the worker starts a process (nccl_rank.hpp) that
// inherits its environment and CPU binding, and kills that process if a step takes too long. A node whose own GPUs fail
// is not tested with its partners. The functions throw ddlaunch::StoreError if the store fails.
#pragma once

#include <ddlaunch/store.hpp>

#include "commands/health/gather.hpp"
#include "commands/test_place.hpp"

namespace ddl::commands::health {

// A node that will test NCCL sets this key in the store before the first barrier. If the key is set, all nodes use a
// longer timeout when they wait for the results.
inline constexpr char kNcclIsTried[] = "nccl/tried";
[[nodiscard]] ddlaunch::Store::Timeout patience_behind_nccl(ddlaunch::Store& store);

// Runs the all-reduces and adds their results to `facts`. The node's first worker passes the facts that it has
// gathered; if their `nccl_library` is empty, nothing is tested. The node's other workers pass empty facts.
void survey_nccl(ddlaunch::Store& store, const TestPlace& place, const Settings& settings, NodeFacts& facts);

}  // namespace ddl::commands::health
