// The texts of -h, of --help, which has one line for each flag, and of `ddlaunch help TOPIC`.
#pragma once

#include <cstddef>
#include <string>
#include <string_view>

#include "plan/flags/flag_table.hpp"
#include "plan/subcommand_table.hpp"

namespace ddl::cli {

inline constexpr std::string_view kLaunchUsage =
    "ddlaunch [flags] SCRIPT.py|PROGRAM [its arguments]\n"
    "ddlaunch [flags] -m MODULE [its arguments]\n"
    "ddlaunch torchrun|torch.distributed.launch|ft_launcher [that launcher's arguments]\n"
    "ddlaunch deepspeed|accelerate launch|horovodrun [that launcher's arguments]";

inline constexpr std::string_view kLaunchExamples =
    "ddlaunch --standalone --nproc-per-node 4 train.py                            # one node\n"
    "ddlaunch --nnodes 2 --nproc-per-node gpu --rdzv-endpoint h0:29400 train.py   # on each of two nodes\n"
    "ddlaunch --hostfile hosts train.py                                           # many nodes, by ssh";

// For -h. With the prompt, it fits 24 lines of 80 columns.
inline constexpr std::string_view kShortHelp =
    R"(Starts, supervises and restarts the workers of a distributed training job.

Usage
  ddlaunch [flags] SCRIPT.py|PROGRAM|-m MODULE [its arguments]
  ddlaunch torchrun|deepspeed|accelerate launch|horovodrun|ft_launcher [...]
  ddlaunch status|stop|restart|drain|resize|test [arguments]

Examples
  ddlaunch --nproc-per-node 4 train.py
  ddlaunch --nnodes 2 --nproc-per-node gpu --rdzv-endpoint h0:29400 ./train
  srun ddlaunch ./train         # Slurm supplies the nodes and the ranks

Common flags
  --nproc-per-node N|gpu        Workers on this node [from a scheduler, else 1]
  --nnodes N|MIN:MAX            Number of nodes [from a scheduler, else 1]
  --rdzv-endpoint HOST[:PORT]   Where the nodes meet [with c10d, port 29400]
  --max-restarts N[/DURATION]   Restart the job after failures
  --snapshots                   Snapshots for Trainer, Lightning and Megatron
  --hang-timeout auto|DURATION  Fail if the job hangs, or is silent this long
  --dry-run                     Print the plan, and start nothing

In C or C++, link ddlaunch::bootstrap, and call ddl_nccl_init() to set up NCCL.
ddlaunch --help lists everything, and ddlaunch help FLAG explains one flag.
)";

inline constexpr std::string_view kSlurmHelp =
    R"(Under Slurm, put ddlaunch behind srun. It takes the nodes, the ranks and the
endpoint from Slurm, and the flags that you type override these.

Examples
  srun --ntasks-per-node=8 ddlaunch ./train    # a worker in each task
  srun --ntasks-per-node=1 ddlaunch train.py   # a worker for each GPU
  srun ddlaunch --requeue ./train              # outlasts the time limit

An elastic job needs one task on each node. All workers of that node share the
task's CPUs, so raise srun's --cpus-per-task. Programs other than Python need
--nproc-per-node=gpu there, unless they link ddlaunch's library.

In a batch script, write the same srun line. A script that runs ddlaunch without
srun must say `exec ddlaunch`, or its shell dies when the job is stopped.

For time limits, see `ddlaunch help requeue`. The manual has more in
docs/guide/schedulers.md, and ready-made scripts in examples/slurm.
)";

[[nodiscard]] std::string help_text();

[[nodiscard]] std::string usage_of(const plan::SubcommandInfo& command);  // "ddlaunch drain NODE [ENDPOINT]"

// The main help, if no subcommand has this name.
[[nodiscard]] std::string subcommand_help(std::string_view name);

// Returns the flag's usage, meaning, default and variable, and its paragraph if it has one.
[[nodiscard]] std::string flag_help(plan::Flag flag);

// Wraps a help between words for a terminal of this width, or of the width in `columns_variable` if that is a number.
// A width of 0 means a pipe or a file, which gets the text as it is.
[[nodiscard]] std::string fit_help(const std::string& help, std::size_t columns, std::string_view columns_variable);

}  // namespace ddl::cli
