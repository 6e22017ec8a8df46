// Looks at the program's file and its libraries, so that plan::choose_mpi() can decide whether MPI is served.
//
// Called by main before the launch, so it may block on files. It follows the dynamic loader's search order, and never
// runs or loads anything. A program that links only the C and C++ runtimes costs a few reads of its own file.
#pragma once

#include "base/result.hpp"
#include "plan/host_facts.hpp"
#include "plan/launch_plan.hpp"

namespace ddl::run {

[[nodiscard]] Result<plan::LaunchPlan> with_mpi(plan::LaunchPlan plan, const plan::HostFacts& host);

// Where the loader would find the library `name` for an ELF file; empty unless that links it, directly or not.
[[nodiscard]] std::string linked_library(const std::string& file, const std::string& name,
                                         const std::string& library_path);

}  // namespace ddl::run
