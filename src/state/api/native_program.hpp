// Describes a compiled program to the rules that choose its training (../training/).
//
// For rank 0 of a Training. The calls read /proc, and find nothing where that is missing.
#pragma once

#include <set>
#include <string>

#include "state/api/state_listing.hpp"
#include "state/training/launch_facts.hpp"

namespace ddl::state {

// `state` is as the program has built it, before any snapshot is loaded.
[[nodiscard]] ProgramFacts describe_native_program(const StateListing& state);

// Returns the files on the command line that the process has open for writing. They are outputs, so their contents must
// not count as settings of the training.
[[nodiscard]] std::set<std::string> outputs_named_by_arguments();

}  // namespace ddl::state
