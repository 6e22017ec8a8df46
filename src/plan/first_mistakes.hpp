// What newcomers type that runs, but not as they meant it.
//
// Pure. Notes change nothing: the line does what it does under torchrun.
#pragma once

#include <string>
#include <vector>

#include "plan/flags/asked.hpp"
#include "plan/host_facts.hpp"
#include "plan/launch_plan.hpp"

namespace ddl::plan {

// For make_plan(), when the logs are planned.
void note_first_mistakes(const Asked& asked, const HostFacts& host, LaunchPlan& plan);

}  // namespace ddl::plan
