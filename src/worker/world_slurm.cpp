#include <unistd.h>

#include <numeric>

#include "base/node_list.hpp"
#include "base/slurm_step.hpp"
#include "worker/world_sources.hpp"
#include "worker/world_variables.hpp"

namespace ddl::worker {
namespace {

using ddlaunch::EnvironmentError;
using ddlaunch::World;

constexpr std::size_t kMostNodes = 65'536;
// What nobody but a step has. A batch script has the others, too, with SLURM_PROCID=0.
const Names kOnlySteps = {"SLURM_STEP_ID", "SLURM_STEP_NUM_TASKS", "SLURM_STEP_NODELIST", "SLURM_STEP_TASKS_PER_NODE"};
const Names kAll = {"SLURM_JOB_ID",        "SLURM_STEP_ID", "SLURM_STEP_NUM_TASKS", "SLURM_STEP_TASKS_PER_NODE",
                    "SLURM_STEP_NODELIST", "SLURM_PROCID",  "SLURM_LOCALID",        "SLURM_NODEID"};

// Slurm may have taken over the variables of another step (sbatch inside of one), a wrapper may have given out ranks
// of its own.
void refuse_contradiction(const char* name, const char* other) {
    if (variable(name) && text_of(name) != text_of(other)) {
        throw EnvironmentError(std::string(name) + "=" + text_of(name) + " contradicts " + other + "=" +
                               text_of(other) + ": unset the wrong one, or start the program with srun");
    }
}

template <class T>
std::vector<T> checked(const char* name, Result<std::vector<T>> list) {
    if (!list) {
        throw EnvironmentError(std::string(name) + "=" + text_of(name) + ": " + list.error().message);
    }
    return std::move(*list);
}

void take_place(World& world) {
    const std::vector<int> tasks =
        checked("SLURM_STEP_TASKS_PER_NODE", expand_slurm_counts(text_of("SLURM_STEP_TASKS_PER_NODE"), kMostNodes));
    world.world_size = static_cast<int>(number("SLURM_STEP_NUM_TASKS", 1, INT32_MAX));
    if (std::accumulate(tasks.begin(), tasks.end(), std::int64_t{0}) != world.world_size) {
        throw EnvironmentError("SLURM_STEP_TASKS_PER_NODE=" + text_of("SLURM_STEP_TASKS_PER_NODE") +
                               " is not what SLURM_STEP_NUM_TASKS=" + std::to_string(world.world_size) + " says");
    }
    world.nodes = static_cast<int>(tasks.size());
    world.rank = below("SLURM_PROCID", "SLURM_STEP_NUM_TASKS", world.world_size);
    world.node = below("SLURM_NODEID", "the number of nodes in SLURM_STEP_TASKS_PER_NODE", world.nodes);
    world.local_world_size = tasks[static_cast<std::size_t>(world.node)];
    world.local_rank = below("SLURM_LOCALID", "the node's tasks in SLURM_STEP_TASKS_PER_NODE", world.local_world_size);
}

void derive_master(World& world) {
    if (take_master(world, "set both, or unset both to derive them from the Slurm step")) {
        return;
    }
    const std::vector<std::string> nodes =
        checked("SLURM_STEP_NODELIST", expand_node_list(text_of("SLURM_STEP_NODELIST"), kMostNodes));
    if (nodes.size() != static_cast<std::size_t>(world.nodes)) {
        throw EnvironmentError("SLURM_STEP_NODELIST=" + text_of("SLURM_STEP_NODELIST") + " names " +
                               std::to_string(nodes.size()) + " nodes, SLURM_STEP_TASKS_PER_NODE=" +
                               text_of("SLURM_STEP_TASKS_PER_NODE") + " has " + std::to_string(world.nodes));
    }
    world.master_addr = world.nodes == 1 ? "127.0.0.1" : nodes.front();
    world.master_port = slurm_port(static_cast<std::uint64_t>(number("SLURM_JOB_ID", 1, INT64_MAX)),
                                   static_cast<std::uint64_t>(number("SLURM_STEP_ID", 0, INT64_MAX)));
    world.master_derived = true;
}

bool shares_group(int pid) {
    const pid_t group = ::getpgid(pid);
    return group < 0 || group == ::getpgrp();
}

}  // namespace

bool in_slurm_step() {
    if (any_of({"OMPI_COMM_WORLD_RANK", "MV2_COMM_WORLD_RANK", "MPI_LOCALRANKID"})) {
        return false;  // mpirun starts its daemons as tasks of a step: their children inherit its variables
    }
    if (is_typed_in_pty_shell(text_of("SLURM_PTY_PORT"), text_of("SLURM_TASK_PID"), shares_group)) {
        return false;
    }
    if (variable("SLURM_STEP_ID") && !is_slurm_step(text_of("SLURM_STEP_ID"))) {
        return false;
    }
    return any_of(kOnlySteps) || (variable("SLURM_PROCID") && text_of("SLURM_PROCID") != "0");
}

World from_slurm() {
    need_all(kAll, "pass on all SLURM_* variables (into the container, through sudo), or unset them all");
    refuse_contradiction("SLURM_NTASKS", "SLURM_STEP_NUM_TASKS");
    refuse_contradiction("RANK", "SLURM_PROCID");
    refuse_contradiction("WORLD_SIZE", "SLURM_STEP_NUM_TASKS");
    World world;
    world.launched = true;
    world.source = ddlaunch::WorldSource::kSlurm;
    take_place(world);
    world.job_id = text_of("SLURM_JOB_ID") + "." + text_of("SLURM_STEP_ID");
    derive_master(world);
    return world;
}

}  // namespace ddl::worker
