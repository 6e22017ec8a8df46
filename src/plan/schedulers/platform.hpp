// Reads from the environment which launchers a platform (a scheduler, a cloud service or mpirun) has started, and
// describes them in the same form for every platform.
//
// This file knows nothing of the command's flags. Its caller, ask_scheduler(), decides how much of the result applies
// to the job that the user has asked for. Slurm and mpirun are handled here, and all other platforms in
// platform_table.hpp. Files are read only through HostFacts.
#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <variant>
#include <vector>

#include "base/result.hpp"
#include "plan/flags/requested.hpp"
#include "plan/host_facts.hpp"

namespace ddl::plan {

// Describes the launchers that the platform has started together with this one. A member of type Setting has an empty
// text if its value is unknown. Each member named *_variable says where a value came from, for messages.
struct TaskGroup {
    std::string name;  // The group's name in messages, such as "Slurm step 123.0" or "Open MPI".
    int tasks = 0;     // The number of launchers, including this one, or 0 if it is unknown.
    int nodes = 0;     // The number of nodes that the launchers run on, or 0 if it is unknown.
    int tasks_per_node = 1;
    int index = 0;  // The index of this node in the group.
    std::string nodes_variable;
    std::string index_variable;
    // The names of the nodes, in the order of their indices. The list is empty if they are unknown.
    std::vector<std::string> node_names;
    std::string names_variable;
    // The first of kPortsOfStep consecutive ports that the launchers can use for their rendezvous, or 0 if there is
    // none.
    std::uint16_t port = 0;
    std::string switches;  // The network switches above this node, from the top down, as in "core.leaf7".
    std::string order_variable;
    Setting job_id;
    Setting workers;
    // The time at which the platform will end the job, in seconds since 1970, or 0 if it is unknown.
    std::int64_t job_ends = 0;
    bool is_slurm_step = false;
    std::string one_per_node;  // the command that starts one task on each node: "srun --ntasks-per-node=1"
    std::string more_nodes;    // the command that takes a number of nodes: "srun -N"
    std::string head;          // The host of node 0, for platforms that provide no `node_names`.
    bool one_console = true;   // Whether the platform shows the output of all nodes in one place.
    bool is_of_table = false;
    // This is set if the job has several nodes, but it is uncertain that a launcher was started on each of them. The
    // text tells the user what to type to run one job across all nodes.
    std::string doubt;
    // These four are set only for a Slurm step with several tasks on a node.
    std::optional<TaskPlace> task;
    std::vector<std::string> node_of_each_task;
    Setting gpus_per_task;
    std::optional<int> chosen_gpu;  // See SlurmStep::chosen_gpu.
};

// Describes a shell or a batch script of a Slurm job. It is one process, however many nodes the job has.
struct Allocation {
    std::string name;  // The allocation's name in messages, such as "Slurm job 123".
    int nodes = 1;
    std::string starter;      // The srun prefix that runs a command once on each node.
    std::string srun_option;  // The option, if any, without which srun would not reach all of the nodes.
};

using Platform = std::variant<std::monostate, Allocation, TaskGroup>;

// Detects the platform from the environment. Fails if its variables are incomplete or contradict each other. If
// `with_table` is false, only Slurm and mpirun are considered, and not the platforms of platform_table.hpp.
[[nodiscard]] Result<Platform> read_platform(const HostFacts& host, bool with_table);

}  // namespace ddl::plan
