// What a machine consists of, as far as binding and device choice need it: cores, NUMA nodes, GPUs.
//
// Plain values. Filled by os (and the module that reads the topology), made up by tests, decided on by plan. Numbers
// are the kernel's: cpus as in /proc/cpuinfo, nodes as in /sys/devices/system/node.
#pragma once

#include <string>
#include <vector>

namespace ddl {

struct Core {
    int first_cpu = 0;      // lowest hardware thread, whether it may be used or not: cores are ordered by it
    std::vector<int> cpus;  // hardware threads that may be used, ascending
    int node = 0;           // NUMA node
    int socket = 0;
    int cache = 0;  // lowest cpu of those that share the last-level cache: tells such groups apart

    friend bool operator==(const Core&, const Core&) = default;
};

struct NumaNode {
    int id = 0;
    std::vector<int> cpus;  // all of its cpus; empty: memory only

    friend bool operator==(const NumaNode&, const NumaNode&) = default;
};

struct Topology {
    std::vector<Core> cores;      // by first_cpu
    std::vector<NumaNode> nodes;  // by id
    std::vector<int> gpu_nodes;   // of the PCI devices asked for, in their order; -1: unknown
    bool made_up = false;         // read from HWLOC_XMLFILE or HWLOC_SYNTHETIC, not from this machine
};

struct Gpu {
    std::string uuid;                    // "GPU-…"; empty: unknown
    std::string pci;                     // "0000:65:00.0"; empty: unknown
    std::string name;                    // of the model; empty: unknown
    bool mig = false;                    // split into instances
    std::vector<std::string> instances;  // "MIG-…"
};

enum class GpuMake { kNvidia, kAmd };

// In the order of their PCI addresses, as CUDA counts with CUDA_DEVICE_ORDER=PCI_BUS_ID; AMD's as ROCm counts.
struct GpuInventory {
    bool known = false;  // else nothing could be asked, and `gpus` is empty
    std::vector<Gpu> gpus{};
    GpuMake make = GpuMake::kNvidia;  // of all of them
    std::string uncounted{};          // "Intel GPUs": there are some, of a make that we cannot count
    std::vector<int> lost{};          // NVML's indices of those that it counts but cannot reach; not in `gpus`
};

}  // namespace ddl
