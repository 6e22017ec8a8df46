// Lists ddlaunch's subcommands for the help, the reference and shell completion. The names are also used to suggest a
// correction for a mistyped subcommand.
#pragma once

#include <array>
#include <string_view>

namespace ddl::plan {

struct SubcommandInfo {
    std::string_view name;
    std::string_view arguments;
    std::string_view meaning;      // A one-line summary, for lists of subcommands.
    std::string_view description;  // The text at the top of the subcommand's own help.
    std::string_view examples;     // Example commands, one per line.
    bool takes_launch_flags = false;
};

inline constexpr std::array<std::string_view, 4> kSnapshotVerbs = {"list", "verify", "export", "discard"};

inline constexpr std::array<SubcommandInfo, 15> kSubcommands = {{
    {"status", "[ENDPOINT]", "Show the state of a running job",
     "Shows a running job's nodes, ranks and history, or how a job has ended.",
     "ddlaunch status\nddlaunch status h0:29400 --stacks"},
    {"stop", "[ENDPOINT]", "Stop a running job", "Stops a running job, as if each of its nodes had received SIGTERM.",
     "ddlaunch stop h0:29400"},
    {"restart", "[ENDPOINT]", "Restart a job's workers, and check their resume",
     "Restarts a job's workers without using up a restart, waits for their resume, and prints its verdict.\n"
     "Exits with 3 if the resume differed, with 1 after a refusal or a failure, and otherwise with 0.",
     "ddlaunch restart h0:29400"},
    {"drain", "NODE [ENDPOINT]", "Remove a node from a running job",
     "Removes a node from a running job, and waits until the other nodes have resumed without it.",
     "ddlaunch drain h3 h0:29400"},
    {"resize", "N [ENDPOINT]", "Change how many nodes a running job uses",
     "Changes how many nodes a running job uses. The other nodes wait as spares.", "ddlaunch resize 4 h0:29400"},
    {"snapshots", "VERB DIRECTORY [WHICH] [FILE]", "List, verify, export or discard snapshots",
     "Lists the snapshots in a directory, checks all their bytes, or removes them. Needs no running job.\n"
     "`verify` exits with 1 if a snapshot is damaged or incomplete.\n"
     "`export` writes the tensors of the newest complete snapshot to a safetensors file.",
     "ddlaunch snapshots list ddlaunch-snapshots\n"
     "ddlaunch snapshots verify out/_snapshots\n"
     "ddlaunch snapshots export ddlaunch-snapshots state.safetensors\n"
     "ddlaunch snapshots discard out/_snapshots 5000"},
    {"test", "[flags] [PROGRAM]", "Check the nodes and the network between them",
     "Checks that a launch works, without Python, GPUs or your program. Built-in workers connect to the store,\n"
     "exchange messages, and compare the nodes' links, names, limits, clocks and versions to find a faulty node.\n"
     "On NVIDIA GPUs they also try an all-reduce, with the NCCL that PROGRAM would load. PROGRAM is not run.\n"
     "--training then tests snapshots and restarts with small trainings, in C++ and with PyTorch if it is installed.",
     "ddlaunch test --nnodes 2 --nproc-per-node 8 --rdzv-endpoint h0:29400   # on each node\n"
     "ddlaunch test --hostfile hosts\n"
     "ddlaunch test --training",
     true},
    {"ray", "[flags] COMMAND", "Run a command on a temporary Ray cluster",
     "Starts a Ray cluster on the job's nodes, runs COMMAND on the first node with RAY_ADDRESS set, and stops\n"
     "the cluster. Accepts the flags of `ray start`, such as --num-cpus, --num-gpus and --resources.",
     "ddlaunch ray train.py\n"
     "ddlaunch ray --nnodes=2 --rdzv-endpoint=h0:29400 train.py   # on each node\n"
     "ddlaunch ray --hostfile hosts train.py\n"
     "srun --ntasks-per-node=1 ddlaunch ray train.py\n"
     "ddlaunch ray symmetric-run --address h0:6379 --min-nodes 2 -- python train.py",
     true},
    {"config", "", "Create a file for --config interactively",
     "Asks how to start your job, and writes the answers to a file for --config.",
     "ddlaunch config\nddlaunch config --from accelerate --output job.conf"},
    {"token", "", "Create a secret that your nodes must have to join",
     "Creates a token: a secret that every node needs to join your later jobs, even while they first gather.",
     "ddlaunch token"},
    {"replace-torchrun", "", "Make this Python environment's torchrun start ddlaunch",
     "Makes torchrun and torch.distributed.run start ddlaunch, in one Python environment.",
     "ddlaunch replace-torchrun --python venv/bin/python"},
    {"timeline", "EVENT_FILE...", "Draw a job's timeline from its --events files",
     "Draws a job's rounds, ranks and failures. Writes NAME.svg, and NAME.json for Perfetto or chrome://tracing.",
     "ddlaunch timeline events.jsonl"},
    {"env", "", "Describe this machine for a bug report",
     "Describes this machine for a bug report: system, limits, network, GPUs, Python packages and variables.\n"
     "Values that look like passwords, keys or tokens are hidden. Read the output before you share it.",
     "ddlaunch env > machine.txt"},
    {"store", "--port N", "Run a standalone server for PyTorch's TCPStore clients",
     "Runs a standalone server for PyTorch's TCPStore clients, until SIGINT or SIGTERM.",
     "ddlaunch store --port 29500"},
    {"help", "[TOPIC]", "Explain a flag, a subcommand or the use under Slurm",
     "Shows the main help, or explains a flag, a subcommand, another launcher's flags or the use under Slurm.",
     "ddlaunch help hang-timeout\nddlaunch help status\nddlaunch help slurm\nddlaunch help --man | man -l -"},
}};

}  // namespace ddl::plan
