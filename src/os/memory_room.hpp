// Reads the limits on the memory of this process and its children, and how much of each is used.
//
// Owned by run::MemoryAdvisor. The limits are the machine's, and those of each cgroup from the process's own up, in
// both versions of the hierarchy. Where GPUs are NUMA nodes, as on GH200, the machine's figures include their memory.
// So if some nodes have no CPUs, the memory of the other nodes is one more limit. A container may hide the group
// that has the limit. The limit then comes from memory.stat under cgroup version 1, and else from Slurm's variables.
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
    // From the texts of /proc/self/mountinfo and /proc/self/cgroup, and the paths that stand for /proc/meminfo and
    // /sys/devices/system/node.
    MemoryMeter(std::string_view mountinfo, std::string_view cgroup, std::string meminfo, const std::string& nodes);

    [[nodiscard]] std::vector<MemoryLimit> read();

private:
    std::string meminfo_path_;
    std::vector<std::string> version1_groups_;
    std::vector<std::string> version2_groups_;
    std::optional<std::int64_t> hidden_limit_;  // in bytes
    std::vector<std::string> cpu_nodes_;        // their directories; empty: all NUMA nodes have CPUs
};

}  // namespace ddl::os
