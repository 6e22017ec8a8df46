// Who may reach a job: its token, its users, and what is encrypted.
//
// The last step of derive_rendezvous(), since it depends on whether the job has other nodes.
#pragma once

#include "plan/flags/asked.hpp"
#include "plan/host_facts.hpp"
#include "plan/launch_plan.hpp"

namespace ddl::plan {

void derive_access(Asked& asked, const HostFacts& host, LaunchPlan& plan);

}  // namespace ddl::plan
