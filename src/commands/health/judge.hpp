// Compares the facts that `ddlaunch test` has gathered on all nodes, and finds the faulty nodes.
//
// This file does no I/O, and is called by the worker on the first node. If nodes differ in a value, the most frequent
// value counts as correct; on a tie, that of the earliest node does. Judging n nodes takes O(n log n) time.
#pragma once

#include <vector>

#include "commands/health/findings.hpp"

namespace ddl::commands::health {

// Prepares the facts received from the nodes for judge(). It makes duplicate node names unique, and removes links whose
// peer is not a valid node rank.
void normalise(Nodes& nodes);

// Returns all findings, with the errors before the warnings. `nodes` must not be empty.
[[nodiscard]] std::vector<Finding> judge(const Nodes& nodes);

// Returns lines that name the libnccl tested on each node, or say why none was tested, and give the measured
// bandwidths. The result is empty if no node has GPUs.
[[nodiscard]] std::string nccl_summary(const Nodes& nodes);

// The next three functions are steps of judge(). They check host names and interfaces, network links, and GPUs.
void judge_addressing(const Nodes& nodes, Findings& findings);
void judge_links(const Nodes& nodes, Findings& findings);
void judge_gpus(const Nodes& nodes, Findings& findings);
// Returns the median of `rates`, or 0 if it is empty. Of two middle values, the higher one is taken.
[[nodiscard]] std::int64_t usual_rate(std::vector<std::int64_t> rates);

}  // namespace ddl::commands::health
