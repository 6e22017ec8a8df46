// The nodes of a Slurm step by address, where their names are known to Slurm alone (NodeAddr in slurm.conf).
//
// Called by launch() before anything starts; does nothing unless the endpoints come from the step. One look-up where
// names can be resolved. Else Slurm's scontrol is asked, which takes some milliseconds; containers have none.
#pragma once

#include "base/result.hpp"
#include "plan/launch_plan.hpp"
#include "run/output/console.hpp"

namespace ddl::run {

// Puts addresses in place of the names. Error: this node could only wait; one line for exit code 2.
[[nodiscard]] Result<void> find_nodes_of_slurm(plan::RendezvousPlan& rendezvous, const Console& console);

}  // namespace ddl::run
