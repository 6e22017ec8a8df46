// Collects the facts about a C or C++ program, such as its executable and its initial state, from which the code in
// ../training/ decides whether a launch continues an earlier training.
//
// Rank 0 of a Training calls these functions. They read /proc, and leave out those facts if /proc is not available.
#pragma once

#include <set>
#include <string>

#include "state/api/state_listing.hpp"
#include "state/training/launch_facts.hpp"

namespace ddl::state {

// Returns the facts that identify this program's training. `state` must still have its initial values, so call this
// before a snapshot is loaded.
[[nodiscard]] ProgramFacts describe_native_program(const StateListing& state);

// Returns the files on the command line that the process has open for writing. They are outputs, so their contents must
// not count as settings of the training.
[[nodiscard]] std::set<std::string> outputs_named_by_arguments();

}  // namespace ddl::state
