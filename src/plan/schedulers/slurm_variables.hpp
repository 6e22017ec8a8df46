// Decides whether a program expects to find its rank in Slurm's variables, as it would behind srun.
//
// make_plan() calls this for a job under Slurm, unless --worker-variables decides. A compiled program cannot be
// examined, so it always gets the variables. A Python script is read through HostFacts, but the modules that it imports
// are not: frameworks read RANK if it is set. A shell script is read too, to see whether it starts Python.
#pragma once

#include <string_view>

#include "plan/host_facts.hpp"
#include "plan/launch_plan.hpp"

namespace ddl::plan {

// `is_alone` says that the job has a single worker. A shell script then keeps the allocation's variables, because it
// may call srun or mpirun itself. A compiled program does not, because it would wait for the allocation's other tasks.
[[nodiscard]] bool expects_slurm_variables(const Program& program, bool is_alone, const HostFacts& host);

// Whether the program is Python, or has Python among its arguments, as a profiler in front of a script has.
[[nodiscard]] bool runs_python(const Program& program);

}  // namespace ddl::plan
