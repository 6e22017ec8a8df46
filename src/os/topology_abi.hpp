// What the launcher and the loadable module ddlaunch-topology.so know of each other: a machine's cores and nodes.
//
// Included by src/modules/topology.cpp and by os/topology. Plain C types only, so that both sides may bring their own
// C++ library; nothing throws across. One call, one thread; texts are valid during the callback.
#pragma once

#include <cstddef>
#include <cstdint>

extern "C" {

constexpr std::uint32_t kDdlTopologyVersion = 1;
constexpr char kDdlTopologyEntry[] = "ddlaunch_topology_module";

struct DdlCpu {
    int cpu;
    int core;    // lowest cpu of its core
    int cache;   // lowest cpu of those with the same last-level cache
    int socket;  //
    int node;    // NUMA node
};

struct DdlTopologySink {
    void* context;
    void (*cpu)(void* context, const DdlCpu* cpu);               // for each that cgroups allow
    void (*node)(void* context, int node, const char* cpus);     // "0-3,8"; "": memory only
    void (*device)(void* context, std::size_t index, int node);  // for each PCI address asked for; -1: unknown
    void (*made_up)(void* context);                              // the topology is not that of this machine
    void (*failed)(void* context, const char* why);              // then nothing else is of use
};

struct DdlTopologyModule {
    std::uint32_t version;  // kDdlTopologyVersion; first in every version
    void (*read)(const char* const* pci_addresses, std::size_t count, const DdlTopologySink* sink);
};
}
