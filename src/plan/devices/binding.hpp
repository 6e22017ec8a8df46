// Which cpus, and which NUMA nodes' memory, each worker of this node gets.
//
// Pure: a topology in, one placement per local rank out; called by derive_binding() for --bind and --numa-binding. It
// asks nothing of the system, and never gives a cpu that the topology does not list as usable.
#pragma once

#include <cstdint>
#include <string>
#include <string_view>
#include <vector>

#include "base/machine.hpp"
#include "base/result.hpp"
#include "plan/launch_plan.hpp"

namespace ddl::plan {

enum class BindMode : std::uint8_t {
    kNuma,         // all cpus of the worker's NUMA node, shared with the others there
    kSocket,       // all cpus of the nodes of its socket
    kCores,        // whole cores of its node, which no other worker gets
    kCoreComplex,  // the cores of one last-level cache of its node, the largest first, in turn
};

struct BindRequest {
    BindMode mode = BindMode::kNuma;
    int workers = 1;
    // A worker with several GPUs gets the cores that as many neighbouring workers with one GPU each would get.
    int gpus_per_worker = 1;
    // NUMA nodes of the visible GPUs; worker r uses the r-th, and from the start again when there are more workers. A
    // -1 among them, or none: workers are spread over the nodes by their cores, as blocks of neighbouring ranks.
    std::vector<int> gpu_nodes;
    // With GPUs, nodes are shared out among all of them, even if there are fewer workers (as torchrun does).
    bool for_all_gpus = false;
    bool prefer_local_memory = true;  // where all cpus of a worker lie in one of several nodes
};

// What is left of a topology for a process that may use only these cpus; cores without any go.
[[nodiscard]] Topology restricted_to(const Topology& topology, const std::vector<int>& allowed);

// One for each local rank. Error: fewer cores than workers to share them, or a GPU's node without a usable cpu.
[[nodiscard]] Result<std::vector<WorkerPlacement>> bind_workers(const Topology& topology, const BindRequest& request);

// DeepSpeed's --bind_cores_to_rank: equal, contiguous shares of `cpus` (empty: the first of each usable core), what is
// left over unused. Memory is bound to the share's node if it lies in one: to all nodes with the very same cpus, or, if
// half of the nodes are memory only, preferably to the one of these that belongs to it.
[[nodiscard]] Result<std::vector<WorkerPlacement>> share_cpus(const Topology& topology, int workers,
                                                              const std::vector<int>& cpus);

// Threads for each worker: its cores, each divided by the workers that have it, and at most its part of the cpu quota
// (0: none); at least 1.
void set_threads(const Topology& topology, double cpu_quota, std::vector<WorkerPlacement>& placements);
// The same, but of shares of a list, where every cpu counts: whoever lists both threads of a core means both.
void set_threads_by_cpus(double cpu_quota, std::vector<WorkerPlacement>& placements);

}  // namespace ddl::plan
