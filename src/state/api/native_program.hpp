// Describes a compiled program to the rules that choose its training (../training/).
//
// For rank 0 of a Training. The calls read /proc, and find nothing where that is missing.
#pragma once

#include <cstdint>
#include <set>
#include <string>

#include "state/training/launch_facts.hpp"

namespace ddl::state {

// Counts its calls, so that a process's second Training with the same arguments is a separate training.
[[nodiscard]] ProgramFacts describe_native_program(std::uint64_t generation, const std::string& directory,
                                                   const std::string& identity);

// Returns the files on the command line that the process has open for writing. They are outputs, so their contents must
// not count as settings of the training.
[[nodiscard]] std::set<std::string> outputs_named_by_arguments();

}  // namespace ddl::state
