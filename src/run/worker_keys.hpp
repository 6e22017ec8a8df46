// Derives the keys that workers get instead of the job's token. One key protects checkpoints that are sent between
// nodes, and the other is for the store's TLS.
//
// The keys are derived once, before the job begins. Every node derives the same keys.
#pragma once

#include "base/result.hpp"
#include "plan/host_facts.hpp"
#include "plan/launch_plan.hpp"

namespace ddl::run {

// Sets the plan's store_key and adds the keys to the workers' environment. Fails if OpenSSL is needed but missing.
[[nodiscard]] Result<void> add_worker_keys(plan::LaunchPlan& plan);

// Turns on TLS for the store connections of a worker that is ddlaunch itself, if the job has a token, even without
// --store-tls. Returns true if it set the variable kStoreTlsKey; programs started later must not inherit that variable.
bool set_own_store_key(const plan::HostFacts& host);

}  // namespace ddl::run
