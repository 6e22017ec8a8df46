// The texts of --help: grouped, with one line for each flag.
#pragma once

#include <string>
#include <string_view>

#include "plan/subcommand_table.hpp"

namespace ddl::cli {

inline constexpr std::string_view kLaunchUsage =
    "ddlaunch [flags] SCRIPT.py|PROGRAM [its arguments]\n"
    "ddlaunch [flags] -m MODULE [its arguments]\n"
    "ddlaunch torchrun|torch.distributed.launch|deepspeed|accelerate launch|horovodrun [that launcher's arguments]";

inline constexpr std::string_view kLaunchExamples =
    "ddlaunch --standalone --nproc-per-node 4 train.py                            # one node\n"
    "ddlaunch --nnodes 2 --nproc-per-node gpu --rdzv-endpoint h0:29400 train.py   # on each of two nodes\n"
    "ddlaunch --hostfile hosts train.py                                           # many nodes, by ssh";

[[nodiscard]] std::string help_text();

[[nodiscard]] std::string usage_of(const plan::SubcommandInfo& command);  // "ddlaunch drain NODE [ENDPOINT]"

// The main help, if no subcommand has this name.
[[nodiscard]] std::string subcommand_help(std::string_view name);

}  // namespace ddl::cli
