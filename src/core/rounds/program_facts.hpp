// Whether nodes run the same: words for one that comes with another program, other arguments or an old copy.
//
// Pure; used by the coordinator. Quotes names of programs only: arguments may hold secrets, and whoever comes to the
// port may be another user's job.
#pragma once

#include <optional>
#include <string>
#include <vector>

#include "wire/agent_message.hpp"

namespace ddl::core {

struct NodeProgram {
    std::string node;
    wire::ProgramFacts program;
};

// Both have said what they run, and it is not the same program: most likely they are of two jobs.
[[nodiscard]] bool are_other_programs(const wire::ProgramFacts& one, const wire::ProgramFacts& other);

// Of one program: "the arguments of train.py on n1 differ from those on n0, first at argument 3".
[[nodiscard]] std::string how_commands_differ(const NodeProgram& theirs, const NodeProgram& ours);

// Copies of one file that are not the same, by contents, or by size where a file is large; nullopt: there are none.
// "train.py is not the same on all nodes: h1 has 49 bytes of 2026-12-24 11:02 UTC, h[0,2] 48 bytes of ...".
[[nodiscard]] std::optional<std::string> differing_copies(const std::vector<NodeProgram>& nodes);

}  // namespace ddl::core
