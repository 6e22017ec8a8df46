// Finds the ddlaunch job that runs in a Slurm job, from any machine that has squeue and srun.
//
// find_jobs() calls find_slurm_job(), which blocks for a bounded time. It asks squeue on which nodes the Slurm job
// runs, and then starts a RelayStep to find the agents on those nodes.
#pragma once

#include <string>
#include <vector>

#include "base/slurm_queue.hpp"
#include "commands/job_client.hpp"

namespace ddl::commands {

// Returns the address of the first agent of the ddlaunch job that runs in `allocations` and matches `id` and, unless it
// is empty, `job_id`. Fails unless exactly one job matches. `is_complete` says whether every node and agent has
// answered. If not, a command that changes the job (`steers`) must name a step or a job id. This function does no I/O.
[[nodiscard]] Result<JobAddress> choose_agent(const SlurmJobId& id, const std::string& job_id,
                                              const std::vector<QueuedJob>& allocations,
                                              const std::vector<FoundAgent>& agents, bool is_complete,
                                              bool steers = false);

// Returns the address of the ddlaunch job in the Slurm job `id`. If squeue does not work, as in a container, only the
// agents on this machine (`local`) are considered.
[[nodiscard]] Result<JobAddress> find_slurm_job(const SlurmJobId& id, const plan::AskJob& command,
                                                const std::vector<FoundAgent>& local);

}  // namespace ddl::commands
