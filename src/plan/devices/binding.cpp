#include "plan/devices/binding.hpp"

#include <algorithm>
#include <iterator>
#include <map>
#include <set>
#include <utility>

#include "base/cpu_list.hpp"

namespace ddl::plan {
namespace {

using Cores = std::vector<const Core*>;
using Homes = std::vector<std::vector<int>>;  // by slot: NUMA nodes, ascending

bool contains(const std::vector<int>& numbers, int number) {
    return std::find(numbers.begin(), numbers.end(), number) != numbers.end();
}

Cores cores_of(const Topology& topology, const std::vector<int>& nodes) {
    Cores cores;
    for (const Core& core : topology.cores) {
        if (contains(nodes, core.node)) {
            cores.push_back(&core);
        }
    }
    return cores;
}

std::vector<int> cpus_of(const Cores& cores) {
    std::vector<int> cpus;
    for (const Core* core : cores) {
        cpus.insert(cpus.end(), core->cpus.begin(), core->cpus.end());
    }
    std::sort(cpus.begin(), cpus.end());
    return cpus;
}

int lowest_cpu(const Core& core) {
    return core.cpus.front();
}

// The usable cores as one row, node by node, so that a share of it is a share of neighbours.
Cores in_a_row(const Topology& topology) {
    Cores row;
    for (const Core& core : topology.cores) {
        row.push_back(&core);
    }
    std::stable_sort(row.begin(), row.end(), [](const Core* a, const Core* b) { return a->node < b->node; });
    return row;
}

// Each worker's share of the row has a middle, which says where the worker is at home; a node that holds no such middle
// belongs to the worker whose share holds the node's own middle. Equal nodes thus get equal numbers of workers, smaller
// ones fewer.
Homes spread(const Topology& topology, int workers) {
    const Cores row = in_a_row(topology);
    const std::size_t count = row.size();
    const auto slots = static_cast<std::size_t>(workers);
    Homes homes(slots);
    std::set<int> taken;
    for (std::size_t slot = 0; slot < slots; ++slot) {
        homes[slot].push_back(row[(2 * slot + 1) * count / (2 * slots)]->node);
        taken.insert(homes[slot].front());
    }
    for (std::size_t first = 0; first < count;) {
        const int node = row[first]->node;
        std::size_t last = first;
        while (last < count && row[last]->node == node) {
            ++last;
        }
        if (!taken.contains(node)) {
            homes[(first + last) * slots / (2 * count)].push_back(node);
        }
        first = last;
    }
    for (std::vector<int>& home : homes) {
        std::sort(home.begin(), home.end());
    }
    return homes;
}

Result<Homes> homes_near_gpus(const Topology& topology, const std::vector<int>& gpu_nodes, std::size_t slots) {
    Homes homes;
    for (std::size_t slot = 0; slot < slots; ++slot) {
        const std::size_t gpu = slot % gpu_nodes.size();
        if (cores_of(topology, {gpu_nodes[gpu]}).empty()) {
            return fail("visible GPU " + std::to_string(gpu) + " is at NUMA node " + std::to_string(gpu_nodes[gpu]) +
                        ", where this process may not use any CPU; allocate CPUs there, or remove the flag");
        }
        homes.push_back({gpu_nodes[gpu]});
    }
    return homes;
}

// A socket's nodes are those whose first usable cpu is on it.
Cores socket_cores(const Topology& topology, const std::vector<int>& home) {
    std::map<int, const Core*> first_of_node;
    for (const Core& core : topology.cores) {
        const auto [first, is_new] = first_of_node.try_emplace(core.node, &core);
        if (!is_new && lowest_cpu(core) < lowest_cpu(*first->second)) {
            first->second = &core;
        }
    }
    std::set<int> sockets;
    for (const int node : home) {
        sockets.insert(first_of_node.at(node)->socket);
    }
    std::vector<int> nodes;
    for (const auto& [node, core] : first_of_node) {
        if (sockets.contains(core->socket)) {
            nodes.push_back(node);
        }
    }
    return cores_of(topology, nodes);
}

// The `index`-th of `sharers` shares; the first ones are a core larger where it does not come out even.
Result<Cores> share_of(const Cores& cores, std::size_t index, std::size_t sharers, const std::vector<int>& home) {
    const std::size_t size = cores.size() / sharers;
    const std::size_t larger = cores.size() % sharers;
    if (size == 0) {
        return fail(std::to_string(sharers) + " workers would share the " + std::to_string(cores.size()) +
                    " usable cores of NUMA node " + cpu_list_text(home) + "; start fewer, or try --bind=numa");
    }
    const auto begin = cores.begin() + static_cast<std::ptrdiff_t>(index * size + std::min(index, larger));
    return Cores(begin, begin + static_cast<std::ptrdiff_t>(size + (index < larger ? 1 : 0)));
}

Cores complex_of(const Cores& cores, std::size_t index) {
    std::map<int, Cores> by_cache;
    for (const Core* core : cores) {
        by_cache[core->cache].push_back(core);
    }
    std::vector<Cores> groups;
    for (auto& [cache, group] : by_cache) {
        groups.push_back(std::move(group));
    }
    std::stable_sort(groups.begin(), groups.end(),
                     [](const Cores& a, const Cores& b) { return cpus_of(a).size() > cpus_of(b).size(); });
    return groups[index % groups.size()];
}

Result<Cores> cores_for(const Topology& topology, BindMode mode, const Homes& homes, std::size_t slot) {
    const std::vector<int>& home = homes[slot];
    const auto here = homes.begin() + static_cast<std::ptrdiff_t>(slot);
    const auto before = static_cast<std::size_t>(std::count(homes.begin(), here, home));
    const auto sharers = before + static_cast<std::size_t>(std::count(here, homes.end(), home));
    switch (mode) {
        case BindMode::kSocket:
            return socket_cores(topology, home);
        case BindMode::kCores:
            return share_of(cores_of(topology, home), before, sharers, home);
        case BindMode::kCoreComplex:
            return complex_of(cores_of(topology, home), before);
        case BindMode::kNuma:
            break;
    }
    return cores_of(topology, home);
}

std::size_t nodes_with_cpus(const Topology& topology) {
    std::set<int> nodes;
    for (const Core& core : topology.cores) {
        nodes.insert(core.node);
    }
    return std::max(nodes.size(), topology.nodes.size());
}

WorkerPlacement place_on(const Topology& topology, const Cores& cores, bool prefer_local_memory) {
    WorkerPlacement placement;
    placement.cpus = cpus_of(cores);
    const int node = cores.front()->node;
    const bool one_node =
        std::all_of(cores.begin(), cores.end(), [node](const Core* core) { return core->node == node; });
    if (prefer_local_memory && one_node && nodes_with_cpus(topology) > 1) {
        placement.memory = MemoryRule::kPrefer;
        placement.memory_nodes = {node};
    }
    return placement;
}

int threads_for(double cores, double cpu_quota, std::size_t workers) {
    const double most = cpu_quota > 0 ? cpu_quota / static_cast<double>(workers) : cores;
    return std::max(1, static_cast<int>(std::min(cores, most) + 1e-6));  // thirds of a core add up to a bit less
}

}  // namespace

Topology restricted_to(const Topology& topology, const std::vector<int>& allowed) {
    Topology rest = topology;
    for (Core& core : rest.cores) {
        std::erase_if(core.cpus, [&allowed](int cpu) { return !contains(allowed, cpu); });
    }
    std::erase_if(rest.cores, [](const Core& core) { return core.cpus.empty(); });
    return rest;
}

Result<std::vector<WorkerPlacement>> bind_workers(const Topology& topology, const BindRequest& request) {
    if (topology.cores.empty()) {
        return fail("the topology has no core that this process may use");
    }
    const std::vector<int>& gpus = request.gpu_nodes;
    const auto workers = static_cast<std::size_t>(request.workers);
    const bool near_gpus = !gpus.empty() && !contains(gpus, -1);
    const std::size_t slots_each = near_gpus ? static_cast<std::size_t>(request.gpus_per_worker) : 1;
    const std::size_t slots = std::max(workers * slots_each, near_gpus && request.for_all_gpus ? gpus.size() : 0);
    const Result<Homes> homes = near_gpus ? homes_near_gpus(topology, gpus, slots) : spread(topology, request.workers);
    if (!homes) {
        return unexpected(homes.error());
    }
    std::vector<WorkerPlacement> placements;
    for (std::size_t worker = 0; worker < workers; ++worker) {
        std::set<const Core*> own;
        for (std::size_t slot = worker * slots_each; slot < (worker + 1) * slots_each; ++slot) {
            const Result<Cores> cores = cores_for(topology, request.mode, *homes, slot);
            if (!cores) {
                return unexpected(cores.error());
            }
            own.insert(cores->begin(), cores->end());
        }
        placements.push_back(place_on(topology, {own.begin(), own.end()}, request.prefer_local_memory));
    }
    return placements;
}

void set_threads(const Topology& topology, double cpu_quota, std::vector<WorkerPlacement>& placements) {
    std::map<int, int> users;  // of each core, by its first cpu
    const auto has = [](const WorkerPlacement& placement, const Core& core) {
        return std::any_of(core.cpus.begin(), core.cpus.end(), [&placement](int cpu) {
            return std::binary_search(placement.cpus.begin(), placement.cpus.end(), cpu);
        });
    };
    for (const Core& core : topology.cores) {
        users[core.first_cpu] = static_cast<int>(std::count_if(
            placements.begin(), placements.end(), [&](const WorkerPlacement& one) { return has(one, core); }));
    }
    for (WorkerPlacement& placement : placements) {
        double share = 0;
        for (const Core& core : topology.cores) {
            share += has(placement, core) ? 1.0 / users[core.first_cpu] : 0.0;
        }
        placement.threads = threads_for(share, cpu_quota, placements.size());
    }
}

void set_threads_by_cpus(double cpu_quota, std::vector<WorkerPlacement>& placements) {
    for (WorkerPlacement& placement : placements) {
        placement.threads = threads_for(static_cast<double>(placement.cpus.size()), cpu_quota, placements.size());
    }
}

}  // namespace ddl::plan
