// Plans a job's access control: its token, the users who are allowed to reach it, and which traffic is encrypted.
//
// derive_rendezvous() calls derive_access() last, because the result depends on whether the job has other nodes.
#pragma once

#include "plan/flags/asked.hpp"
#include "plan/host_facts.hpp"
#include "plan/launch_plan.hpp"

namespace ddl::plan {

void derive_access(Asked& asked, const HostFacts& host, LaunchPlan& plan);

}  // namespace ddl::plan
