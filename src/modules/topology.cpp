// The module ddlaunch-topology.so: reads cores, NUMA nodes and the places of PCI devices by hwloc.
//
// Loaded by os/topology through os/topology_abi.hpp. Reads and tells; it binds nothing and decides nothing. hwloc's
// look at GPUs is kept out: some of it would create CUDA or OpenCL contexts.
#include <hwloc.h>

#include <cstdio>
#include <cstdlib>
#include <cstring>
#include <memory>
#include <string>
#include <utility>

#include "os/topology_abi.hpp"

namespace {

using Topology = std::unique_ptr<hwloc_topology, void (*)(hwloc_topology_t)>;

// Components that open devices. One that is not there cannot be left out, which is just as well.
void leave_devices_alone(hwloc_topology_t topology) {
    for (const char* component : {"cuda", "nvml", "opencl", "gl", "rsmi", "levelzero"}) {
        hwloc_topology_set_components(topology, HWLOC_TOPOLOGY_COMPONENTS_FLAG_BLACKLIST, component);
    }
}

// hwloc opens its plugins with the first topology, and they bring the drivers' libraries along. Whoever has a list of
// his own knows why. Workers must not find the variable.
int init_without_plugins(hwloc_topology_t* topology) {
    constexpr char kVariable[] = "HWLOC_PLUGINS_BLACKLIST";
    const bool is_ours = std::getenv(kVariable) == nullptr;
    if (is_ours) {
        ::setenv(kVariable,
                 "hwloc_cuda.so,hwloc_nvml.so,hwloc_opencl.so,hwloc_gl.so,hwloc_rsmi.so,hwloc_levelzero.so,"
                 "hwloc_xml_libxml.so",
                 1);
    }
    const int result = hwloc_topology_init(topology);
    if (is_ours) {
        ::unsetenv(kVariable);
    }
    return result;
}

Topology load(bool with_devices) {
    hwloc_topology_t topology = nullptr;
    if (init_without_plugins(&topology) != 0) {
        return {nullptr, hwloc_topology_destroy};
    }
    Topology owner(topology, hwloc_topology_destroy);
    leave_devices_alone(topology);
    hwloc_topology_set_io_types_filter(topology,
                                       with_devices ? HWLOC_TYPE_FILTER_KEEP_IMPORTANT : HWLOC_TYPE_FILTER_KEEP_NONE);
    // With the others, too: a core's and a cache's lowest cpu must not depend on who may use it.
    hwloc_topology_set_flags(topology, HWLOC_TOPOLOGY_FLAG_INCLUDE_DISALLOWED);
    return hwloc_topology_load(topology) == 0 ? std::move(owner) : Topology(nullptr, hwloc_topology_destroy);
}

int lowest(hwloc_const_bitmap_t set, int fallback) {
    const int first = set == nullptr ? -1 : hwloc_bitmap_first(set);
    return first < 0 ? fallback : first;
}

bool is_memory_only(const hwloc_obj* node) {
    return node->subtype != nullptr &&
           (std::strcmp(node->subtype, "HBM") == 0 || std::strcmp(node->subtype, "MCDRAM") == 0);
}

// A cpu can be near several nodes; the one for ordinary memory is its own.
int node_of(hwloc_topology_t topology, const hwloc_obj* cpu) {
    for (hwloc_obj_t node = nullptr; (node = hwloc_get_next_obj_by_type(topology, HWLOC_OBJ_NUMANODE, node));) {
        if (hwloc_bitmap_isset(node->cpuset, cpu->os_index) != 0 && !is_memory_only(node)) {
            return static_cast<int>(node->os_index);
        }
    }
    return lowest(cpu->nodeset, 0);
}

void tell_cpu(hwloc_topology_t topology, hwloc_obj_t cpu, const DdlTopologySink& sink) {
    const int number = static_cast<int>(cpu->os_index);
    DdlCpu told{number, number, 0, 0, node_of(topology, cpu)};
    if (hwloc_obj_t core = hwloc_get_ancestor_obj_by_type(topology, HWLOC_OBJ_CORE, cpu)) {
        told.core = lowest(core->cpuset, number);
    }
    hwloc_obj_t shared = nullptr;
    if (hwloc_obj_t package = hwloc_get_ancestor_obj_by_type(topology, HWLOC_OBJ_PACKAGE, cpu)) {
        told.socket = static_cast<int>(package->os_index);
        shared = package;  // where caches are unknown, as in some virtual machines
    }
    for (hwloc_obj_t above = cpu->parent; above != nullptr; above = above->parent) {
        if (hwloc_obj_type_is_dcache(above->type) != 0) {
            shared = above;
        }
    }
    told.cache = shared == nullptr ? 0 : lowest(shared->cpuset, number);
    sink.cpu(sink.context, &told);
}

void tell_cpus(hwloc_topology_t topology, const DdlTopologySink& sink) {
    hwloc_const_bitmap_t allowed = hwloc_topology_get_allowed_cpuset(topology);
    for (hwloc_obj_t cpu = nullptr; (cpu = hwloc_get_next_obj_by_type(topology, HWLOC_OBJ_PU, cpu));) {
        if (hwloc_bitmap_isset(allowed, cpu->os_index) != 0) {
            tell_cpu(topology, cpu, sink);
        }
    }
}

void tell_nodes(hwloc_topology_t topology, const DdlTopologySink& sink) {
    for (hwloc_obj_t node = nullptr; (node = hwloc_get_next_obj_by_type(topology, HWLOC_OBJ_NUMANODE, node));) {
        char* text = nullptr;
        if (is_memory_only(node)) {
            sink.node(sink.context, static_cast<int>(node->os_index), "");
        } else if (hwloc_bitmap_list_asprintf(&text, node->cpuset) >= 0) {
            sink.node(sink.context, static_cast<int>(node->os_index), text);
        }
        std::free(text);
    }
}

int node_by_sysfs(const char* address) {
    const std::string path = "/sys/bus/pci/devices/" + std::string(address) + "/numa_node";
    const std::unique_ptr<FILE, int (*)(FILE*)> file(std::fopen(path.c_str(), "re"), std::fclose);
    int node = -1;
    return file != nullptr && std::fscanf(file.get(), "%d", &node) == 1 ? node : -1;
}

// Where all nodes are equally near, or the firmware says nothing, hwloc puts a device beside the whole machine.
int node_of_device(hwloc_topology_t topology, const char* address) {
    if (*address == '\0') {
        return -1;
    }
    if (hwloc_obj_t device = hwloc_get_pcidev_by_busidstring(topology, address)) {
        hwloc_obj_t beside = hwloc_get_non_io_ancestor_obj(topology, device);
        if (beside != nullptr && hwloc_bitmap_weight(beside->nodeset) == 1) {
            return hwloc_bitmap_first(beside->nodeset);
        }
    }
    return hwloc_topology_is_thissystem(topology) != 0 ? node_by_sysfs(address) : -1;
}

void read_topology(const char* const* pci_addresses, std::size_t count, const DdlTopologySink* sink) {
    const Topology topology = load(count > 0);
    if (topology == nullptr) {
        sink->failed(sink->context, "loading failed; if HWLOC_XMLFILE or HWLOC_SYNTHETIC is set, unset it");
        return;
    }
    if (hwloc_topology_is_thissystem(topology.get()) == 0) {
        sink->made_up(sink->context);
    }
    tell_cpus(topology.get(), *sink);
    tell_nodes(topology.get(), *sink);
    for (std::size_t i = 0; i < count; ++i) {
        sink->device(sink->context, i, node_of_device(topology.get(), pci_addresses[i]));
    }
}

}  // namespace

extern "C" __attribute__((visibility("default"))) const void* ddlaunch_topology_module() {
    static const DdlTopologyModule kModule{kDdlTopologyVersion, read_topology};
    return &kModule;
}
