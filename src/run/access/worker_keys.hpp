// Derives the key that workers get in place of the job's key. It protects the snapshots and checkpoints that are sent
// between nodes, and is also the key of the store's TLS. It does not let a process join or steer the job.
#pragma once

#include <string>

#include "base/result.hpp"
#include "plan/host_facts.hpp"
#include "plan/launch_plan.hpp"

namespace ddl::run {

// Sets the plan's store_key and puts that key into the workers' environment. It is called at the start, and again
// whenever the job's key changes. `job_key` is empty for a job that opens no port. It fails only for such a job, if
// --store-tls needs OpenSSL and that is missing.
[[nodiscard]] Result<void> set_worker_keys(plan::LaunchPlan& plan, const std::string& job_key);

// Turns on TLS for the store connections of a worker that is ddlaunch itself, if the job has a key, even without
// --store-tls. Returns true if it set the variable kStoreTlsKey; programs started later must not inherit that variable.
bool set_own_store_key(const plan::HostFacts& host);

}  // namespace ddl::run
