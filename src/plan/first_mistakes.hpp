// Detects common beginners' mistakes in a command that runs, but does not do what the user meant.
//
// This file does no I/O. It only adds notes for the user, so the command still behaves as it does under torchrun.
#pragma once

#include <string>
#include <vector>

#include "plan/flags/asked.hpp"
#include "plan/host_facts.hpp"
#include "plan/launch_plan.hpp"

namespace ddl::plan {

// Adds a note to `plan` for each likely mistake. make_plan() calls this after it has filled in plan.logs.
void note_first_mistakes(const Asked& asked, const HostFacts& host, LaunchPlan& plan);

}  // namespace ddl::plan
