// The texts of --help: grouped, with one line for each flag.
#pragma once

#include <cstddef>
#include <string>
#include <string_view>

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

Common flags
  --nproc-per-node N|gpu        Workers on this node [from a scheduler, else 1]
  --nnodes N|MIN:MAX            Number of nodes [from a scheduler, else 1]
  --rdzv-endpoint HOST[:PORT]   Where the nodes meet [with c10d, port 29400]
  --hostfile FILE               Start the job on these hosts, by ssh
  --max-restarts N[/DURATION]   Restart the job after failures
  --snapshots                   Snapshots for Trainer, Lightning and Megatron
  --hang-timeout auto|DURATION  Fail if no worker works, or prints for this long
  --tee 3 --log-dir DIR         Also write each worker's output to files
  --dry-run                     Print the plan, and start nothing

ddlaunch --help lists all flags and subcommands.
)";

[[nodiscard]] std::string help_text();

[[nodiscard]] std::string usage_of(const plan::SubcommandInfo& command);  // "ddlaunch drain NODE [ENDPOINT]"

// The main help, if no subcommand has this name.
[[nodiscard]] std::string subcommand_help(std::string_view name);

// Wraps a help between words for a terminal of this width, or of the width in `columns_variable` if that is a number.
// A width of 0 means a pipe or a file, which gets the text as it is.
[[nodiscard]] std::string fit_help(const std::string& help, std::size_t columns, std::string_view columns_variable);

}  // namespace ddl::cli
