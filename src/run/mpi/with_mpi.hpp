// Finds the shared libraries that the program links, so that plan::choose_mpi() can decide whether to serve MPI.
//
// main() calls this before the launch, so it may block on files. It follows the dynamic loader's search order, and
// never runs or loads anything. For a program that links only the C and C++ runtimes, only the program's own file is
// read.
#pragma once

#include "base/result.hpp"
#include "plan/host_facts.hpp"
#include "plan/launch_plan.hpp"

namespace ddl::run {

[[nodiscard]] Result<plan::LaunchPlan> with_mpi(plan::LaunchPlan plan, const plan::HostFacts& host);

// Returns the path at which the dynamic loader would find the library `name` for the ELF file `file`. Returns an empty
// string if `file` does not link that library, directly or indirectly.
[[nodiscard]] std::string linked_library(const std::string& file, const std::string& name,
                                         const std::string& library_path);

}  // namespace ddl::run
