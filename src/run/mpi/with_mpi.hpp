// Finds the shared libraries that the program links, so that plan::choose_mpi() can decide whether to serve MPI.
//
// main() calls this before the launch, so it may block on files.
#pragma once

#include "base/result.hpp"
#include "plan/host_facts.hpp"
#include "plan/launch_plan.hpp"

namespace ddl::run {

[[nodiscard]] Result<plan::LaunchPlan> with_mpi(plan::LaunchPlan plan, const plan::HostFacts& host);

}  // namespace ddl::run
