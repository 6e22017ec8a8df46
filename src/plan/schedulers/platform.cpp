#include "plan/schedulers/platform.hpp"

#include <algorithm>

#include "base/slurm_step.hpp"
#include "plan/schedulers/mpi_environment.hpp"
#include "plan/schedulers/own_step.hpp"
#include "plan/schedulers/platform_table.hpp"
#include "plan/schedulers/slurm.hpp"

namespace ddl::plan {

namespace {

// Returns the default number of workers for a task. That is one, unless each node has a single task, which then gets a
// worker for each GPU. If Slurm names no GPUs, "auto" makes ddlaunch count them itself.
Setting workers_of(const SlurmStep& step, std::string_view worker_for) {
    if (worker_for == kWorkerForTask || step.tasks > std::ssize(step.nodes)) {
        return {"1", kEachSlurmTask};
    }
    return step.gpus > 0 ? Setting{std::to_string(step.gpus), step.gpus_variable}
                         : Setting{"auto", "the GPUs of the Slurm task"};
}

Platform platform_of(const SlurmStep& step, const HostFacts& host) {
    TaskGroup group;
    group.name = "Slurm step " + step.name;
    group.nodes = static_cast<int>(step.nodes.size());
    group.tasks = std::max(step.tasks, group.nodes);
    group.tasks_per_node = (group.tasks + group.nodes - 1) / group.nodes;
    group.index = step.node;
    group.nodes_variable = "SLURM_STEP_NUM_NODES";
    group.index_variable = "SLURM_NODEID";
    group.node_names = step.nodes;
    group.names_variable = "SLURM_STEP_NODELIST";
    group.port = step.port;
    group.switches = step.switches;
    group.order_variable = step.switches.empty() ? "SLURM_NODEID" : "SLURM_NODEID, grouped by SLURM_TOPOLOGY_ADDR";
    group.job_id = {step.name, "SLURM_JOB_ID and SLURM_STEP_ID"};
    group.workers = workers_of(step, lookup(host.environment, kWorkerForVariable).value);
    group.job_ends = step.job_ends;
    group.is_slurm_step = true;
    // Without --ntasks, srun would ignore --ntasks-per-node in an allocation for more tasks.
    group.one_per_node = "srun --ntasks-per-node=1 --ntasks=" + std::to_string(group.nodes);
    group.more_nodes = "srun -N";
    group.task = step.task;
    group.chosen_gpu = step.chosen_gpu;
    for (std::size_t node = 0; node < step.tasks_per_node.size(); ++node) {
        const auto tasks = static_cast<std::size_t>(step.tasks_per_node[node]);
        group.node_of_each_task.insert(group.node_of_each_task.end(), tasks, step.nodes[node]);
    }
    group.gpus_per_task = {step.gpus_per_task > 0 ? std::to_string(step.gpus_per_task) : "", "--gpus-per-task"};
    return group;
}

Platform platform_of(const SlurmAllocation& found) {
    const std::string nodes = std::to_string(found.nodes);
    std::string where = "--ntasks-per-node=1";
    std::string option;
    // The Slurm step of this interactive shell already holds the nodes, so a new step needs --overlap. It also needs -N
    // and -n, because srun would otherwise inherit the counts of the shell's step.
    if (found.in_terminal_of_srun) {
        option = "--overlap";
        where = option + " -N " + nodes + " -n " + nodes;
    } else if (found.components > 1) {
        option = "--het-group=0-" + std::to_string(found.components - 1);
        where = option + " " + where;
    }
    return Allocation{"Slurm job " + found.job, found.nodes, "srun " + where, option};
}

// Describes the launchers that an mpirun has started. MPI's variables give no number of nodes, so each process is
// counted as one node.
Platform platform_of(const MpiProcess& process) {
    if (process.size == 1) {
        return {};
    }
    TaskGroup group;
    group.name = process.launcher;
    group.tasks = group.nodes = process.size;
    group.tasks_per_node = process.local_size;
    group.index = process.rank;
    group.nodes_variable = process.size_variable;
    group.index_variable = group.order_variable = process.rank_variable;
    group.one_per_node = "mpirun " + std::string(process.one_per_node);
    return group;
}

}  // namespace

// The order of the checks matters. A launcher that a ddlaunch worker has started (DDLAUNCH_SPAWN_ID is set) belongs to
// no platform, although it inherits the platform's variables. A launcher that mpirun has started belongs to mpirun's
// group, even if mpirun used a Slurm step to reach the node.
Result<Platform> read_platform(const HostFacts& host, bool with_table) {
    const std::vector<std::string>& environment = host.environment;
    if (lookup(environment, "DDLAUNCH_SPAWN_ID").found) {
        return Platform{};
    }
    const Result<std::optional<MpiProcess>> found = read_mpi(environment);
    if (!found) {
        return unexpected(found.error());
    }
    const std::optional<MpiProcess>& mpi = *found;
    if (std::optional<TaskGroup> group = with_table ? read_group_of_table(host, mpi) : std::nullopt) {
        return Platform{std::move(*group)};
    }
    if (mpi && mpi->by_starter) {
        return platform_of(*mpi);
    }
    const bool in_pty_shell =
        is_typed_in_pty_shell(lookup(environment, "SLURM_PTY_PORT").value, lookup(environment, "SLURM_TASK_PID").value,
                              [&host](int pid) { return !host.shares_group || host.shares_group(pid); });
    const Result<SlurmPlace> slurm = read_slurm(environment, in_pty_shell);
    if (!slurm) {
        return unexpected(slurm.error());
    }
    if (const auto* step = std::get_if<SlurmStep>(&*slurm)) {
        return platform_of(*step, host);
    }
    if (const auto* allocation = std::get_if<SlurmAllocation>(&*slurm)) {
        return platform_of(*allocation);
    }
    return mpi ? platform_of(*mpi) : Platform{};
}

}  // namespace ddl::plan
