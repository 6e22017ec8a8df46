// Reads the limits on the memory of this process and its children, and how much of each is used.
//
// run::MemoryAdvisor owns the meter. The limits are the machine's memory, and the limits of the process's cgroup and
// its ancestors, under cgroup version 1 or 2. Where GPUs appear as NUMA nodes, as on GH200, the machine's figures
// include GPU memory. So if some NUMA nodes have no CPUs, the memory of the nodes with CPUs is one more limit. A
// container may hide the cgroup that has the limit. That limit is then taken from memory.stat under cgroup version 1,
// and otherwise from Slurm's variables.
#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "base/memory_limit.hpp"

namespace ddl::os {

class MemoryMeter {
public:
    MemoryMeter();
    // `mountinfo` and `cgroup` are the contents of /proc/self/mountinfo and /proc/self/cgroup. `meminfo` and `nodes`
    // are the paths to use for /proc/meminfo and /sys/devices/system/node.
    MemoryMeter(std::string_view mountinfo, std::string_view cgroup, std::string meminfo, const std::string& nodes);

    [[nodiscard]] std::vector<MemoryLimit> read();

private:
    std::string meminfo_path_;
    std::vector<std::string> version1_groups_;
    std::vector<std::string> version2_groups_;
    // The limit in bytes of a parent cgroup that the container hides, if there is one.
    std::optional<std::int64_t> hidden_limit_;
    // The sysfs directories of the NUMA nodes that have CPUs. Empty if all NUMA nodes have CPUs.
    std::vector<std::string> cpu_nodes_;
};

}  // namespace ddl::os
