// Checks before anything starts that this node's workers have enough GPUs, and under Slurm enough CPUs for those.
//
// Called by make_plan() when both numbers are known. Programs without GPUs are as welcome on such a machine, so fewer
// GPUs than workers are a note; a refusal only where somebody asked for a GPU for each worker.
#pragma once

#include "plan/devices/binding_derivation.hpp"
#include "plan/flags/asked.hpp"
#include "plan/flags/requested.hpp"
#include "plan/host_facts.hpp"
#include "plan/launch_plan.hpp"

namespace ddl::plan {

void check_devices(Asked& asked, const HostFacts& host, const Requested& requested, const Devices& devices,
                   LaunchPlan& plan);

}  // namespace ddl::plan
