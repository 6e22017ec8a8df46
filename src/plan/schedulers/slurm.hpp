// What Slurm's variables say about this process: its place in a step, or that it only sits in an allocation.
//
// Pure: NAME=VALUE texts in, values or one line to blame them out. Called by ask_scheduler(). Never asks scontrol, and
// takes nothing but the variables of a step for a place: a batch script has SLURM_NNODES, SLURM_PROCID and the like,
// too, though it is one process alone.
#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <variant>
#include <vector>

#include "base/result.hpp"
#include "plan/launch_plan.hpp"

namespace ddl::plan {

// A batch script, an salloc shell, the interactive step of one, or a shell from "srun --pty" with several nodes: one
// process on one of them.
struct SlurmAllocation {
    std::string job;
    int nodes = 1;
    int components = 1;                // of a heterogeneous job
    bool in_terminal_of_srun = false;  // "srun --pty bash": in a step, but nothing else is

    friend bool operator==(const SlurmAllocation&, const SlurmAllocation&) = default;
};

struct SlurmStep {
    std::string name;                // "123.0": of job and step
    std::vector<std::string> nodes;  // in the order of their node ids
    int node = 0;                    // which of them this one is
    int tasks = 1;                   // of the whole step
    std::uint16_t port = 0;          // the same on all nodes, another one for most other steps
    int gpus = 0;                    // of the step on this node; 0: not said
    std::string gpus_variable;       // who said so
    std::string switches;            // above this node, from the top: "core.leaf7"; empty: not said
    std::int64_t job_ends = 0;       // seconds since 1970; 0: not said (releases before 23.02)
    // These two are set only if some node has several tasks, and Slurm's variables say which task this one is.
    std::optional<TaskPlace> task;
    std::vector<int> tasks_per_node;
    int gpus_per_task = 0;  // --gpus-per-task, if the task sees just that many GPUs; else 0
    // If the task shares a part of the node's GPUs with other tasks, this is the device number of the one it should
    // use.
    std::optional<int> chosen_gpu;

    friend bool operator==(const SlurmStep&, const SlurmStep&) = default;
};

using SlurmPlace = std::variant<std::monostate, SlurmAllocation, SlurmStep>;

// `in_pty_shell`: see base/slurm_step.hpp. On one node such a shell is a step of one task.
[[nodiscard]] Result<SlurmPlace> read_slurm(const std::vector<std::string>& environment, bool in_pty_shell = false);

}  // namespace ddl::plan
