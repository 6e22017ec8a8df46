// What ranks were doing when their round hung; those that were doing the same are told once.
//
// Used by run::Tracer for the workers of a node, by the coordinator for those of all, and by whoever shows them. Pure.
#pragma once

#include <string>
#include <vector>

#include "wire/agent_message.hpp"

namespace ddl::core {

void merge(std::vector<wire::Trace>& all, wire::Trace trace);

// Those of fewer ranks first: among many who wait the odd one tells most. What is about no rank comes last.
void put_odd_ones_first(std::vector<wire::Trace>& all);

[[nodiscard]] std::string heading_of(const wire::Trace& trace);  // "ranks 0-2,5 (Python stack)"

// The heading, and below it an indented line for each frame, as Python prints them.
[[nodiscard]] std::string describe(const wire::Trace& trace);

}  // namespace ddl::core
