#include "os/memory_room.hpp"

#include <algorithm>
#include <cstdlib>
#include <filesystem>
#include <optional>
#include <span>
#include <utility>

#include "base/text.hpp"
#include "os/cgroup.hpp"
#include "os/procfs.hpp"

namespace ddl::os {
namespace {

// Cgroup version 1 reports "no limit" as a number above this value.
constexpr std::int64_t kUnlimitedMemory = std::int64_t{1} << 62U;

struct LimitFile {
    const char* name;
    bool kills;  // false if a program above this limit is only slowed down, and not killed
};

constexpr LimitFile kVersion1Limit{"memory.limit_in_bytes", true};
constexpr LimitFile kVersion2Limit{"memory.max", true};
constexpr LimitFile kVersion2ThrottlingLimit{"memory.high", false};

struct UsageFiles {
    const char* usage;
    std::string_view stat_prefix;
};

constexpr UsageFiles kVersion1Usage{"memory.usage_in_bytes", "total_"};
constexpr UsageFiles kVersion2Usage{"memory.current", ""};

// Returns the number that follows the word `label` in `text`, or nullopt if there is none.
std::optional<std::int64_t> labelled_amount(std::string_view text, const std::string& label) {
    const std::string word = label + ' ';
    for (std::size_t at = text.find(word); at != std::string_view::npos; at = text.find(word, at + 1)) {
        if (at == 0 || text[at - 1] == '\n' || text[at - 1] == ' ') {
            const std::string_view rest = trim(text.substr(at + word.size()));
            return parse_integer(rest.substr(0, rest.find_first_of(" \n")));
        }
    }
    return std::nullopt;
}

std::int64_t meminfo_bytes(std::string_view meminfo, const std::string& label) {
    return 1024 * labelled_amount(meminfo, label).value_or(0);
}

std::optional<std::int64_t> amount_in(const std::string& group, const char* file) {
    return parse_integer(trim(read_whole(group + "/" + file).value_or("")));
}

// The bytes that a cgroup and its descendants use. Each field is 0 if the cgroup has no memory controller.
struct GroupUse {
    std::int64_t usage = 0;
    std::int64_t cached_files = 0;
    std::int64_t shared = 0;
};

GroupUse read_group_use(const std::string& group, const UsageFiles& files) {
    const std::int64_t usage_before = amount_in(group, files.usage).value_or(0);
    const std::string stat = read_whole(group + "/memory.stat").value_or("");
    // Read the usage before and after memory.stat, and take the lower value. Otherwise snapshots or cached files that
    // come or go between the readings would look like a peak in the program's memory.
    const std::int64_t usage = std::min(usage_before, amount_in(group, files.usage).value_or(0));
    const auto amount_of = [&stat, &files](const char* name) {
        return labelled_amount(stat, std::string(files.stat_prefix) + name).value_or(0);
    };
    return {usage, amount_of("active_file") + amount_of("inactive_file"), amount_of("shmem")};
}

// Corrects a parent cgroup's memory.stat, which may be outdated, with the figures of its child. The parent's usage
// counter is always current. Of each kind of memory, the parent has at least what the child has, and at most that plus
// the parent's usage outside the child. So the correction is weaker if the child has large siblings.
GroupUse corrected_by_child(const GroupUse& parent, const GroupUse& child) {
    const std::int64_t other_usage = std::max<std::int64_t>(parent.usage - child.usage, 0);
    return {parent.usage, std::clamp(parent.cached_files, child.cached_files, child.cached_files + other_usage),
            std::clamp(parent.shared, child.shared, child.shared + other_usage)};
}

// Takes one reading of the cgroups of a hierarchy. Level 0 is this process's own cgroup, level 1 its parent, and so on.
//
// Until a cgroup's memory.stat is read, Linux may refresh the memory.stat of its parents only every two seconds (see
// memcg_rstat_updated() in mm/memcontrol.c). So this reads from level 0 upwards, including cgroups without a limit.
class HierarchyReading {
public:
    HierarchyReading(std::span<const std::string> groups, const UsageFiles& files) : groups_(groups), files_(files) {
    }

    void add_limits(const LimitFile& file, std::vector<MemoryLimit>& limits) {
        for (std::size_t level = 0; level < groups_.size(); ++level) {
            if (const auto total = amount_in(groups_[level], file.name); total && *total < kUnlimitedMemory) {
                limits.push_back(measure(level, groups_[level] + "/" + file.name, *total));
                limits.back().kills = file.kills;
            }
        }
    }

    // Measures the topmost visible cgroup against the limit `total`. The hierarchy must not be empty.
    MemoryLimit measure_top_group(std::string name, std::int64_t total) {
        return measure(groups_.size() - 1, std::move(name), total);
    }

private:
    MemoryLimit measure(std::size_t level, std::string name, std::int64_t total) {
        while (uses_.size() <= level) {
            const GroupUse use = read_group_use(groups_[uses_.size()], files_);
            uses_.push_back(uses_.empty() ? use : corrected_by_child(use, uses_.back()));
        }
        const GroupUse& use = uses_[level];
        const std::int64_t used = std::max<std::int64_t>(use.usage - use.cached_files, 0);
        return {std::move(name), total, used, std::min(use.shared, used)};
    }

    std::span<const std::string> groups_;
    UsageFiles files_;
    std::vector<GroupUse> uses_;  // the usage of each level that has been read so far
};

// Returns the bytes that Slurm has granted on this node. Its variables are in MiB, and 0 means all of the node's
// memory.
std::optional<std::int64_t> memory_granted_by_slurm() {
    const auto number = [](const char* name) {
        const char* const text = std::getenv(name);
        return std::clamp<std::int64_t>(parse_integer(text != nullptr ? text : "").value_or(0), 0, INT32_MAX);
    };
    for (const std::int64_t mebibytes :
         {number("SLURM_MEM_PER_NODE"), number("SLURM_MEM_PER_GPU") * number("SLURM_GPUS_ON_NODE"),
          number("SLURM_MEM_PER_CPU") * number("SLURM_CPUS_ON_NODE")}) {
        if (mebibytes > 0 && mebibytes < INT32_MAX) {
            return mebibytes * 1024 * 1024;
        }
    }
    return std::nullopt;
}

// Returns the limit of a parent cgroup that the container hides. Under cgroup version 1, memory.stat reports the
// smallest limit of a cgroup's ancestors. Under version 2 the real root has no memory.max, so a top cgroup with that
// file has hidden parents. Their limit cannot be read, so Slurm's grant is used instead.
std::optional<std::int64_t> hidden_memory_limit(const std::vector<std::string>& version1,
                                                const std::vector<std::string>& version2) {
    if (!version1.empty()) {
        const std::string stat = read_whole(version1.back() + "/memory.stat").value_or("");
        const auto inherited = labelled_amount(stat, "hierarchical_memory_limit");
        return inherited < amount_in(version1.back(), kVersion1Limit.name) ? inherited : std::nullopt;
    }
    std::vector<MemoryLimit> visible;
    HierarchyReading(version2, kVersion2Usage).add_limits(kVersion2Limit, visible);
    const bool is_root_hidden = !version2.empty() && read_whole(version2.back() + "/memory.max").has_value();
    return is_root_hidden && visible.empty() ? memory_granted_by_slurm() : std::nullopt;
}

// Returns the directories of the NUMA nodes that have CPUs, or nothing if all nodes have some. The GPU driver could
// tell which nodes are GPUs, but reading its files blocks while the driver hangs.
std::vector<std::string> nodes_with_cpus_unless_all(const std::string& directory) {
    std::vector<std::string> nodes;
    bool has_other_nodes = false;
    std::error_code ignored;  // a kernel without NUMA has no such directory
    for (std::filesystem::directory_iterator node(directory, ignored); node != decltype(node)();
         node.increment(ignored)) {
        const std::optional<std::string> cpus = read_whole(node->path() / "cpulist");
        if (cpus && trim(*cpus).empty()) {
            has_other_nodes = true;
        } else if (cpus) {
            nodes.push_back(node->path());
        }
    }
    return has_other_nodes ? nodes : std::vector<std::string>();
}

MemoryLimit limit_of_nodes(const std::vector<std::string>& nodes) {
    MemoryLimit limit{.name = "NUMA nodes with CPUs", .kills = false};
    for (const std::string& node : nodes) {
        const std::string meminfo = read_whole(node + "/meminfo").value_or("");
        limit.total += meminfo_bytes(meminfo, "MemTotal:");
        limit.shared += meminfo_bytes(meminfo, "Shmem:");
        limit.used += meminfo_bytes(meminfo, "MemUsed:");
        for (const char* const cache : {"Active(file):", "Inactive(file):", "SReclaimable:"}) {
            limit.used -= meminfo_bytes(meminfo, cache);
        }
    }
    return limit;
}

}  // namespace

MemoryMeter::MemoryMeter()
    : MemoryMeter(read_whole("/proc/self/mountinfo").value_or(""), read_whole("/proc/self/cgroup").value_or(""),
                  "/proc/meminfo", "/sys/devices/system/node") {
}

MemoryMeter::MemoryMeter(std::string_view mountinfo, std::string_view cgroup, std::string meminfo,
                         const std::string& nodes)
    : meminfo_path_(std::move(meminfo)),
      version1_groups_(visible_own_groups(mountinfo, cgroup, "memory")),
      version2_groups_(visible_own_groups(mountinfo, cgroup, "")),
      hidden_limit_(hidden_memory_limit(version1_groups_, version2_groups_)),
      cpu_nodes_(nodes_with_cpus_unless_all(nodes)) {
}

std::vector<MemoryLimit> MemoryMeter::read() {
    std::vector<MemoryLimit> limits;
    const std::string meminfo = read_whole(meminfo_path_).value_or("");
    if (labelled_amount(meminfo, "MemAvailable:")) {
        const std::int64_t total = meminfo_bytes(meminfo, "MemTotal:");
        const std::int64_t used = total - meminfo_bytes(meminfo, "MemAvailable:");
        limits.push_back({meminfo_path_, total, used, meminfo_bytes(meminfo, "Shmem:")});
    }
    if (MemoryLimit nodes = limit_of_nodes(cpu_nodes_); nodes.total > 0) {
        limits.push_back(std::move(nodes));
    }
    HierarchyReading version2(version2_groups_, kVersion2Usage);
    version2.add_limits(kVersion2Limit, limits);
    version2.add_limits(kVersion2ThrottlingLimit, limits);
    HierarchyReading version1(version1_groups_, kVersion1Usage);
    version1.add_limits(kVersion1Limit, limits);
    if (hidden_limit_) {
        HierarchyReading& hierarchy = version1_groups_.empty() ? version2 : version1;
        MemoryLimit top = hierarchy.measure_top_group("a group outside the container", *hidden_limit_);
        // The usage clearly exceeds the supposed limit, so nothing enforces that limit.
        if (top.used - top.total > top.total / 100) {
            hidden_limit_.reset();
        } else {
            limits.push_back(std::move(top));
        }
    }
    return limits;
}

}  // namespace ddl::os
