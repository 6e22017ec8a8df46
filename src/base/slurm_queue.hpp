// The job ids that squeue prints, and what squeue says about such a job.
//
// Pure. `ddlaunch status JOBID` finds the job's allocation with it, and an agent finds its time limit. The caller runs
// squeue.
#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "base/result.hpp"
#include "base/time.hpp"

namespace ddl {

// "8", the array task "11_2" or the heterogeneous component "8+0". Each may name a step: "8.0", "11_2.batch".
struct SlurmJobId {
    std::string job;   // without the step
    std::string step;  // empty: any

    friend bool operator==(const SlurmJobId&, const SlurmJobId&) = default;
};

// Also accepts "11_[2-9]", which squeue prints for the pending tasks of an array.
[[nodiscard]] std::optional<SlurmJobId> parse_slurm_job_id(std::string_view text);

// One line of squeue: a job, an array task or a heterogeneous component.
struct QueuedJob {
    std::string id;      // as squeue prints it
    std::string number;  // unique, also within an array
    std::int64_t uid = 0;
    std::string user;
    std::string state;                  // "RUNNING"
    std::optional<Duration> time_left;  // unset: it has no limit
    std::string nodes;                  // "n[1-3]"
    std::string reason;                 // why it is pending

    // The number that srun takes for it. The components of a heterogeneous job share that of the first one.
    [[nodiscard]] std::string srun_job_id() const;
    [[nodiscard]] std::string component() const;  // empty: the job is not heterogeneous
};

// Asks about the job, its whole array or all its components, also if they have ended lately.
[[nodiscard]] std::vector<std::string> squeue_command(std::string_view job);
// Reads the output of that command, and skips all other lines.
[[nodiscard]] std::vector<QueuedJob> parse_squeue(std::string_view output);

// The running allocations that `id` names: one, or the components of a heterogeneous job. It fails if the job has
// ended, is pending, is a whole array, or does not belong to the user `uid`.
[[nodiscard]] Result<std::vector<QueuedJob>> choose_allocations(const SlurmJobId& id, std::vector<QueuedJob> queue,
                                                                std::int64_t uid);

// The environment for squeue and srun. It lacks the variables that stand for their options or for an enclosing job.
[[nodiscard]] std::vector<std::string> without_slurm_options(std::vector<std::string> environment);

}  // namespace ddl
