// Collects the facts about a C or C++ program, such as the shapes and values of its initial state, from which the code
// in ../training/ decides whether a launch continues an earlier training.
//
// Rank 0 of a Training calls this function. It does no I/O.
#pragma once

#include "state/api/state_listing.hpp"
#include "state/training/launch_facts.hpp"

namespace ddl::state {

// Returns the facts that identify this program's training. `state` must still have its initial values, so call this
// before a snapshot is loaded.
[[nodiscard]] ProgramFacts describe_native_program(const StateListing& state);

}  // namespace ddl::state
