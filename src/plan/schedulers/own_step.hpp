// Plans the Slurm step that ddlaunch starts when a batch script or an salloc shell calls it in place of srun or mpirun.
//
// The step runs the same command behind srun, so Slurm places the tasks as it would for the program itself. main()
// calls plan_own_step() before make_plan(), and commands::run_own_step() runs the result. This file does no I/O.
#pragma once

#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "plan/flags/requested.hpp"
#include "plan/host_facts.hpp"
#include "plan/schedulers/step_options.hpp"

namespace ddl::plan {

// This variable tells the step's agents what a node with a single task runs: one worker, or one for each GPU.
inline constexpr std::string_view kWorkerForVariable = "DDLAUNCH_WORKER_FOR";
inline constexpr std::string_view kWorkerForTask = "task";
inline constexpr std::string_view kWorkerForGpu = "gpu";
// Messages and --dry-run give this as the source of a setting that follows from a worker for each task.
inline constexpr const char* kEachSlurmTask = "each task of a Slurm step";

struct OwnStep {
    std::vector<std::string> command;
};

// Whether this process is a batch script or a shell of a Slurm job, and not a task of a step.
[[nodiscard]] bool is_in_allocation(const HostFacts& host);

// Whether this process has an allocation but runs on none of its nodes, as the shell of salloc on a login node does.
[[nodiscard]] bool is_outside_allocation(const HostFacts& host);

// Returns nullopt unless the command has options for srun, or leaves all its nodes and workers to an allocation that
// has other nodes than this one. `args` are the path of ddlaunch and its arguments, without those options. Fails if a
// command with such options also describes its own workers, nodes or hosts.
[[nodiscard]] Result<std::optional<OwnStep>> plan_own_step(const Requested& requested,
                                                           const std::optional<StepOptions>& typed,
                                                           const std::vector<std::string>& args, const HostFacts& host);

}  // namespace ddl::plan
