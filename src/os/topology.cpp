#include "os/topology.hpp"

#include <algorithm>
#include <map>
#include <utility>

#include "base/cpu_list.hpp"
#include "os/module.hpp"
#include "os/topology_abi.hpp"

namespace ddl::os {
namespace {

constexpr ModuleNeed kNeed{"ddlaunch-topology.so", kDdlTopologyEntry, kDdlTopologyVersion,
                           "binding to cpus",      "libhwloc",        "libhwloc15",
                           "libhwloc-dev"};

// What comes in through the module's callbacks.
struct Reading {
    std::map<int, Core> cores;
    Topology topology;
    std::string trouble;
};

Reading& reading(void* context) {
    return *static_cast<Reading*>(context);
}

void take_cpu(void* context, const DdlCpu* cpu) {
    Core& core = reading(context).cores[cpu->core];
    core.first_cpu = cpu->core;
    core.cpus.push_back(cpu->cpu);
    core.node = cpu->node;
    core.socket = cpu->socket;
    core.cache = cpu->cache;
}

void take_node(void* context, int node, const char* cpus) {
    const bool empty = *cpus == '\0';
    Result<std::vector<int>> list = empty ? std::vector<int>() : parse_cpu_list(cpus);
    if (!list) {
        reading(context).trouble = "cpus of NUMA node " + std::to_string(node) + ": " + list.error().message;
        return;
    }
    reading(context).topology.nodes.push_back({node, *std::move(list)});
}

void take_device(void* context, std::size_t index, int node) {
    reading(context).topology.gpu_nodes.at(index) = node;
}

void take_made_up(void* context) {
    reading(context).topology.made_up = true;
}

void take_failure(void* context, const char* why) {
    reading(context).trouble = why;
}

}  // namespace

Result<Topology> read_topology(const std::vector<std::string>& pci_addresses, const std::vector<std::string>& folders) {
    const auto module = load_module<DdlTopologyModule>(kNeed, folders);
    if (!module) {
        return unexpected(module.error());
    }
    std::vector<const char*> addresses;
    for (const std::string& address : pci_addresses) {
        addresses.push_back(address.c_str());
    }
    Reading read;
    read.topology.gpu_nodes.assign(addresses.size(), -1);
    const DdlTopologySink sink{&read, take_cpu, take_node, take_device, take_made_up, take_failure};
    (*module)->read(addresses.data(), addresses.size(), &sink);
    if (!read.trouble.empty() || read.cores.empty()) {
        return fail("hwloc cannot read the CPU topology: " + (read.trouble.empty() ? "it has no cpu" : read.trouble));
    }
    for (auto& [first, core] : read.cores) {
        std::sort(core.cpus.begin(), core.cpus.end());
        read.topology.cores.push_back(std::move(core));
    }
    std::sort(read.topology.nodes.begin(), read.topology.nodes.end(),
              [](const NumaNode& a, const NumaNode& b) { return a.id < b.id; });
    return std::move(read.topology);
}

Result<Topology> read_topology(const std::vector<std::string>& pci_addresses) {
    return read_topology(pci_addresses, module_folders());
}

}  // namespace ddl::os
