// Turns the view of a job that has an agent in each Slurm task into the view that users have: a node is a machine.
//
// LiveJob applies these pure functions to all that leaves the job, and to commands that name or count nodes. Agents of
// one machine are known by their equal names.
#pragma once

#include "core/rounds/overview.hpp"

namespace ddl::core {

// `machines` is the number of machines in the step. A status that has one entry for each machine stays as it is.
[[nodiscard]] wire::JobStatus with_machines_as_nodes(wire::JobStatus status, int machines);
// Each machine gets the peer of its first agent.
[[nodiscard]] Overview with_machines_as_nodes(Overview view, int machines);

}  // namespace ddl::core
