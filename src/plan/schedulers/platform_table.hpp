// Describes the platforms other than Slurm in one table: how each is recognised, how to find the nodes of a job on it,
// and how it stops a job.
//
// This file does I/O only through the callbacks in HostFacts. To support another platform, add a row to the table, and
// a reader function if the platform lists its nodes in a new way. A variable or file that cannot be read counts as
// absent, so that it cannot fail a job that does not need it.
#pragma once

#include <optional>

#include "plan/host_facts.hpp"
#include "plan/launch_plan.hpp"
#include "plan/schedulers/mpi_environment.hpp"
#include "plan/schedulers/platform.hpp"

namespace ddl::plan {

[[nodiscard]] PlatformPlan read_platform_plan(const HostFacts& host);

// Returns the launchers that the platform has started together with this one, or nullopt if the platform does not say
// that the job has several nodes. `mpi` holds what mpirun's variables say about this process, if they are set.
[[nodiscard]] std::optional<TaskGroup> read_group_of_table(const HostFacts& host, const std::optional<MpiProcess>& mpi);

}  // namespace ddl::plan
