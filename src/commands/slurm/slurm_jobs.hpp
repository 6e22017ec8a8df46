// Finds the ddlaunch job that runs in a Slurm job, from any machine that has squeue and srun.
//
// Called by find_jobs(). squeue says where the Slurm job runs, and a RelayStep finds the agents there. It blocks, for a
// bounded time.
#pragma once

#include <string>
#include <vector>

#include "base/slurm_queue.hpp"
#include "commands/job_client.hpp"

namespace ddl::commands {

// Pure. Picks the first agent of the one ddlaunch job in `allocations` that fits `id` and `job_id`, which may be empty.
// `is_complete` says that every node and agent has answered. If not, a command that `steers` must name its job.
[[nodiscard]] Result<JobAddress> choose_agent(const SlurmJobId& id, const std::string& job_id,
                                              const std::vector<QueuedJob>& allocations,
                                              const std::vector<FoundAgent>& agents, bool is_complete,
                                              bool steers = false);

// Where squeue does not work, as in a container, only the agents in `local` are considered.
[[nodiscard]] Result<JobAddress> find_slurm_job(const SlurmJobId& id, const plan::AskJob& command,
                                                const std::vector<FoundAgent>& local);

}  // namespace ddl::commands
