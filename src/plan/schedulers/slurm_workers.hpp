// Gives the workers of a Slurm job what srun gives its tasks: their number, their variables and an MPI world.
//
// make_plan() calls this once it knows the workers and the program. The kind of the program decides only whether a
// node's only task may become several workers. The program's text is read for a note, and decides nothing else.
#pragma once

#include "plan/flags/asked.hpp"
#include "plan/host_facts.hpp"
#include "plan/launch_plan.hpp"
#include "plan/schedulers/scheduler.hpp"

namespace ddl::plan {

// Errors go to `asked`. Outside Slurm, it only follows --worker-variables=slurm.
void fit_workers_to_slurm(Asked& asked, const Scheduler& scheduler, const HostFacts& host, LaunchPlan& plan);

}  // namespace ddl::plan
