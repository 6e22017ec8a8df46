// Fills the gaps of a command from the platform that has started it (Slurm, an mpirun, or one of
// plan/schedulers/platform_table). What was typed comes first:
//
//  the typed job, against the group of launchers | the group supplies
//  ----------------------------------------------+---------------------------------------------------------------
//  is this launcher alone, one of several        | facts of the node: its name, the grace period, the end time
//  needs more launchers than the group has       | also the number of workers
//  may have more than the group has              | also the order of the nodes, and an id that nobody must match
//  fits in the group                             | also the size, the endpoint, a binding id and MUNGE
//
// A line that says torchrun has torchrun's defaults: one node, and one worker unless the group must complete the line.
//
// If a Slurm step has several tasks on a node, and the command gives no number of workers or nodes, each task is a node
// with one worker (TaskPlace). A launch on a machine outside its allocation is refused, unless it meets other nodes.
//
// Where the group cannot form the job (a batch script, other groups with several tasks on a node, no place to meet,
// half of the variables), a command that gives its number of workers runs alone with a note. Any other is refused.
// Where it is in doubt whether the other nodes run a launcher at all, the command runs alone with a note, unless it
// has --nnodes.
// A command that needs nothing from the group is never refused for the number of tasks: each may have its own port.
//
// Pure; called by make_plan() before anything is derived. The values become settings like those of PET_* variables,
// blamed by the variable's name, so that every later rule and refusal holds for them as well.
#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <vector>

#include "base/result.hpp"
#include "plan/flags/requested.hpp"
#include "plan/host_facts.hpp"

namespace ddl::plan {

struct Scheduler {
    Requested requested;                // with the scheduler's values
    std::string start_line{};           // "settings from Slurm step 123.0: 4 nodes"; on the first node only
    std::string node_name{};            // empty: the host's
    std::optional<int> order{};         // place of this node in the scheduler's list
    std::string order_variable{};       // who says so
    std::optional<int> own_endpoint{};  // which of its endpoints is this node's, -1: none; unset: not the scheduler's
    std::string default_id{};           // instead of a made-up job id; other nodes need not know it
    std::int64_t job_ends = 0;          // seconds since 1970; 0: not known
    bool munge = false;                 // all nodes of the job can be asked for a proof by MUNGE
    int nodes = 0;                      // that it has started with this one, itself included; 0: not known
    std::string switches{};             // above this node, from the top; empty: not known
    std::vector<std::string> node_names{};  // that it has started, in its order; empty: not known
    bool one_console = false;               // it shows the output of all nodes in one place
    bool tells_endpoint = false;
    std::string inference{};    // see RendezvousPlan
    std::string shared_node{};  // see RendezvousPlan
    std::string first_node{};   // see RendezvousPlan
    std::optional<TaskPlace> task{};
    bool is_in_slurm_step = false;
    // Whether the command gives no number of workers, so that a Slurm task with several GPUs has a worker for each.
    bool counts_gpus_of_task = false;
};

[[nodiscard]] Result<Scheduler> ask_scheduler(const Requested& typed, const HostFacts& host);

}  // namespace ddl::plan
