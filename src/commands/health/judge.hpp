// From the facts of all nodes to the sick ones.
//
// Pure; called by the first node's worker. Where nodes differ, the most frequent value is taken for the right one, and
// on a tie the first node's. Takes time in proportion to n log n.
#pragma once

#include <vector>

#include "commands/health/findings.hpp"

namespace ddl::commands::health {

// Makes what has come from the nodes fit for judge(): names that tell them apart, and no link to nowhere.
void normalise(Nodes& nodes);

// Errors first. `nodes` is not empty.
[[nodiscard]] std::vector<Finding> judge(const Nodes& nodes);

// Lines that name each node's libnccl, or say why none was tried, and give the bandwidths. Empty without GPUs.
[[nodiscard]] std::string nccl_summary(const Nodes& nodes);

// Its parts that have files of their own.
void judge_addressing(const Nodes& nodes, Findings& findings);
void judge_links(const Nodes& nodes, Findings& findings);
void judge_gpus(const Nodes& nodes, Findings& findings);
[[nodiscard]] std::int64_t usual_rate(std::vector<std::int64_t> rates);  // the median; of two, the higher

}  // namespace ddl::commands::health
