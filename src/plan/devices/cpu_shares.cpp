// Equal shares of a list of cpus: DeepSpeed's --bind_cores_to_rank, and where its memory comes from.
#include <algorithm>
#include <optional>
#include <set>

#include "base/cpu_list.hpp"
#include "plan/devices/binding.hpp"

namespace ddl::plan {
namespace {

bool is_within(const std::vector<int>& cpus, const NumaNode& node) {
    return std::includes(node.cpus.begin(), node.cpus.end(), cpus.begin(), cpus.end());
}

// Nodes of fast memory without cpus, one for each node with cpus: the n-th goes with the n-th.
std::optional<int> fast_memory_of(const std::vector<NumaNode>& nodes, const NumaNode& wanted) {
    std::vector<int> with_cpus;
    std::vector<int> memory_only;
    for (const NumaNode& node : nodes) {
        (node.cpus.empty() ? memory_only : with_cpus).push_back(node.id);
    }
    if (memory_only.empty() || memory_only.size() != with_cpus.size()) {
        return std::nullopt;
    }
    const auto at = std::find(with_cpus.begin(), with_cpus.end(), wanted.id) - with_cpus.begin();
    return memory_only[static_cast<std::size_t>(at)];
}

void place_memory(const std::vector<NumaNode>& nodes, WorkerPlacement& placement) {
    const auto home = std::find_if(nodes.begin(), nodes.end(),
                                   [&placement](const NumaNode& node) { return is_within(placement.cpus, node); });
    if (home == nodes.end() || nodes.size() < 2) {
        return;
    }
    if (const std::optional<int> fast = fast_memory_of(nodes, *home)) {
        placement.memory = MemoryRule::kPrefer;
        placement.memory_nodes = {*fast};
        return;
    }
    placement.memory = MemoryRule::kBind;
    for (const NumaNode& node : nodes) {
        if (node.cpus == home->cpus) {
            placement.memory_nodes.push_back(node.id);
        }
    }
}

std::vector<int> one_of_each_core(const Topology& topology) {
    std::vector<int> cpus;
    for (const Core& core : topology.cores) {
        cpus.push_back(core.cpus.front());
    }
    std::sort(cpus.begin(), cpus.end());
    return cpus;
}

// The first of `wanted` that may not be used or does not exist.
std::optional<int> missing_cpu(const Topology& topology, const std::vector<int>& wanted) {
    std::set<int> usable;
    for (const Core& core : topology.cores) {
        usable.insert(core.cpus.begin(), core.cpus.end());
    }
    const auto missing =
        std::find_if(wanted.begin(), wanted.end(), [&usable](int cpu) { return !usable.contains(cpu); });
    return missing == wanted.end() ? std::nullopt : std::optional(*missing);
}

}  // namespace

Result<std::vector<WorkerPlacement>> share_cpus(const Topology& topology, int workers, const std::vector<int>& cpus) {
    if (const std::optional<int> missing = missing_cpu(topology, cpus)) {
        return fail("cpu " + std::to_string(*missing) + " of " + cpu_list_text(cpus) +
                    " is outside this process's CPU affinity");
    }
    const std::vector<int> row = cpus.empty() ? one_of_each_core(topology) : cpus;
    const auto size = static_cast<std::ptrdiff_t>(row.size()) / workers;
    if (size == 0) {
        return fail(std::to_string(row.size()) + " cpus for " + std::to_string(workers) +
                    " workers; every worker needs one");
    }
    std::vector<WorkerPlacement> placements;
    for (int worker = 0; worker < workers; ++worker) {
        WorkerPlacement& placement = placements.emplace_back();
        const auto first = row.begin() + worker * size;
        placement.cpus.assign(first, first + size);
        place_memory(topology.nodes, placement);
    }
    return placements;
}

}  // namespace ddl::plan
