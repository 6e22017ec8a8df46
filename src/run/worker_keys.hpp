// The keys that a job's workers get instead of its token: for checkpoints between nodes, and for the store's TLS.
//
// Called once before the job begins. Every node derives the same keys.
#pragma once

#include "base/result.hpp"
#include "plan/host_facts.hpp"
#include "plan/launch_plan.hpp"

namespace ddl::run {

// Sets the plan's store_key and adds the workers' variables. Error: OpenSSL is needed, and missing.
[[nodiscard]] Result<void> add_worker_keys(plan::LaunchPlan& plan);

// In a worker that is ddlaunch itself: with a token its store connections speak TLS even without --store-tls. True:
// kStoreTlsKey was set for that, and no program that is started later may inherit it.
bool set_own_store_key(const plan::HostFacts& host);

}  // namespace ddl::run
