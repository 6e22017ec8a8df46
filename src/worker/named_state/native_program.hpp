// Describes a compiled program to the rules that choose its training (../training/).
//
// For rank 0 of a Training. The calls read /proc, and find nothing where that is missing.
#pragma once

#include <cstdint>
#include <set>
#include <string>

#include "worker/training/launch_facts.hpp"

namespace ddl::worker {

// Each call with the same arguments stands for the process's next training.
[[nodiscard]] ProgramFacts describe_native_program(std::uint64_t generation, const std::string& directory,
                                                   const std::string& identity);

// The files that an argument names and that the process has open for writing. They are no settings.
[[nodiscard]] std::set<std::string> outputs_named_by_arguments();

}  // namespace ddl::worker
