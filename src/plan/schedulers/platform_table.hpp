// The platforms other than Slurm, in one table: how each is recognised, who takes part, and how it stops a job.
//
// Pure but for HostFacts' injected look at node files. A further platform is a row, and a reader if it lists its nodes
// in a new way. A variable or file that cannot be read counts as not said: it must not fail a job that needs none of
// it.
#pragma once

#include <optional>

#include "plan/host_facts.hpp"
#include "plan/launch_plan.hpp"
#include "plan/schedulers/mpi_environment.hpp"
#include "plan/schedulers/platform.hpp"

namespace ddl::plan {

[[nodiscard]] PlatformPlan read_platform_plan(const HostFacts& host);

// None: the platform does not say that the job has several nodes. `mpi`: what an mpirun says about this process.
[[nodiscard]] std::optional<TaskGroup> read_group_of_table(const HostFacts& host, const std::optional<MpiProcess>& mpi);

}  // namespace ddl::plan
