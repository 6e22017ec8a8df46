// Environments as Slurm 22.05 has set them, shortened to what has to do with places.
#pragma once

#include <algorithm>
#include <string>
#include <utility>
#include <vector>

namespace ddl::plan::testing {

using Environment = std::vector<std::string>;

// Sets, or with nullptr takes away.
inline Environment changed(Environment environment, const std::vector<std::pair<std::string, const char*>>& changes) {
    for (const auto& [name, value] : changes) {
        std::erase_if(environment, [&name = name](const std::string& one) { return one.starts_with(name + "="); });
        if (value != nullptr) {
            environment.push_back(name + "=" + value);
        }
    }
    return environment;
}

// srun -N3 --ntasks-per-node=1
inline Environment srun_task(int task) {
    const std::string number = std::to_string(task);
    const std::string name = "n" + std::to_string(task + 1);
    return {"SLURMD_NODENAME=" + name,
            "SLURM_CPUS_ON_NODE=1",
            "SLURM_GTIDS=" + number,
            "SLURM_JOBID=123",
            "SLURM_JOB_ID=123",
            "SLURM_JOB_NODELIST=n[1-3]",
            "SLURM_JOB_NUM_NODES=3",
            "SLURM_LOCALID=0",
            "SLURM_NNODES=3",
            "SLURM_NODEID=" + number,
            "SLURM_NODELIST=n[1-3]",
            "SLURM_NPROCS=3",
            "SLURM_NTASKS=3",
            "SLURM_NTASKS_PER_NODE=1",
            "SLURM_PROCID=" + number,
            "SLURM_STEPID=0",
            "SLURM_STEP_ID=0",
            "SLURM_STEP_NODELIST=n[1-3]",
            "SLURM_STEP_NUM_NODES=3",
            "SLURM_STEP_NUM_TASKS=3",
            "SLURM_STEP_TASKS_PER_NODE=1(x3)",
            "SLURM_TASKS_PER_NODE=1(x3)",
            "SLURM_TOPOLOGY_ADDR=" + name,
            "SLURM_TOPOLOGY_ADDR_PATTERN=node"};
}

// srun -N1 : -N2 --ntasks-per-node=1
inline Environment heterogeneous_task(int task) {
    return changed(srun_task(task), {{"SLURM_HET_SIZE", "2"},
                                     {"SLURM_PACK_SIZE", "2"},
                                     {"SLURM_JOB_ID_PACK_GROUP_0", "123"},
                                     {"SLURM_JOB_ID_PACK_GROUP_1", "124"},
                                     {"SLURM_JOB_NODELIST_PACK_GROUP_0", "n1"},
                                     {"SLURM_JOB_NODELIST_PACK_GROUP_1", "n[2-3]"}});
}

// sbatch -N3
inline Environment batch_script() {
    return {"SLURMD_NODENAME=n1",
            "SLURM_GTIDS=0",
            "SLURM_JOBID=2",
            "SLURM_JOB_ID=2",
            "SLURM_JOB_NODELIST=n[1-3]",
            "SLURM_JOB_NUM_NODES=3",
            "SLURM_LOCALID=0",
            "SLURM_NNODES=3",
            "SLURM_NODEID=0",
            "SLURM_NODELIST=n[1-3]",
            "SLURM_PROCID=0",
            "SLURM_TASKS_PER_NODE=1(x3)"};
}

// salloc -N2, typed on the job's node n0
inline Environment salloc_shell() {
    return {"SLURM_JOBID=3",         "SLURM_JOB_ID=3", "SLURM_JOB_NODELIST=n[0-1]",
            "SLURM_JOB_NUM_NODES=2", "SLURM_NNODES=2", "SLURM_NODELIST=n[0-1]"};
}

// salloc -N2 with LaunchParameters=use_interactive_step
inline Environment interactive_step() {
    return {"SLURMD_NODENAME=n1",       "SLURM_GTIDS=0",           "SLURM_JOBID=4",          "SLURM_JOB_ID=4",
            "SLURM_JOB_NUM_NODES=2",    "SLURM_NNODES=2",          "SLURM_NODEID=0",         "SLURM_PROCID=0",
            "SLURM_STEP_ID=4294967290", "SLURM_STEPID=4294967290", "SLURM_STEP_NODELIST=n1", "SLURM_STEP_NUM_NODES=1",
            "SLURM_STEP_NUM_TASKS=1"};
}

}  // namespace ddl::plan::testing
