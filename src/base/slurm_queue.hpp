// Parses Slurm job ids and the output of squeue, and builds the squeue command that asks about a job.
//
// These functions do no I/O, so the caller runs squeue. `ddlaunch status JOBID` uses them to find the job's allocation,
// and an agent uses them to find its time limit.
#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "base/result.hpp"
#include "base/time.hpp"

namespace ddl {

// A Slurm job id, such as the job "8", the array task "11_2" or the heterogeneous component "8+0". Each may be followed
// by a step, as in "8.0" or "11_2.batch".
struct SlurmJobId {
    std::string job;   // The id without the step.
    std::string step;  // The step, or empty if the id stands for any step.

    friend bool operator==(const SlurmJobId&, const SlurmJobId&) = default;
};

// Parses a job id, or returns nullopt if it is invalid. It also accepts the form "11_[2-9]", which squeue prints for
// the pending tasks of an array.
[[nodiscard]] std::optional<SlurmJobId> parse_slurm_job_id(std::string_view text);

// Parses a time that squeue or scontrol prints, such as "59", "4:58", "1:00:00" or "2-03:00:00". Returns nullopt for
// other texts, such as Slurm's UNLIMITED, NOT_SET and INVALID.
[[nodiscard]] std::optional<Duration> parse_slurm_duration(std::string_view text);

// One line of squeue: a job, an array task or a heterogeneous component.
struct QueuedJob {
    std::string id;      // The id as squeue prints it, such as "11_2".
    std::string number;  // The plain job number, which is different for each task of an array.
    std::int64_t uid = 0;
    std::string user;
    std::string state;                  // Slurm's name for the job's state, such as "RUNNING".
    std::optional<Duration> time_left;  // Unset if the job has no time limit.
    std::string nodes;                  // The job's nodes in Slurm's notation, such as "n[1-3]".
    std::string reason;                 // Why the job is pending.

    // Returns the job number to pass to srun. All components of a heterogeneous job use that of the first component.
    [[nodiscard]] std::string srun_job_id() const;
    // Returns the component's index in a heterogeneous job, such as "0" for "8+0", or "" for any other job.
    [[nodiscard]] std::string component() const;
};

// Returns the squeue command that lists the job with all its array tasks or components, including recently ended ones.
[[nodiscard]] std::vector<std::string> squeue_command(std::string_view job);
// Parses the output of squeue_command(), and skips lines that have another format.
[[nodiscard]] std::vector<QueuedJob> parse_squeue(std::string_view output);

// The running allocations that `id` names: one, or the components of a heterogeneous job. It fails if the job has
// ended, is pending, is a whole array, or does not belong to the user `uid`.
[[nodiscard]] Result<std::vector<QueuedJob>> choose_allocations(const SlurmJobId& id, std::vector<QueuedJob> queue,
                                                                std::int64_t uid);

// Returns the environment in which to run squeue and srun. It removes the Slurm variables that would act as options of
// those commands, or that describe a job in which this process runs.
[[nodiscard]] std::vector<std::string> without_slurm_options(std::vector<std::string> environment);

}  // namespace ddl
