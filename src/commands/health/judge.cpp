#include "commands/health/judge.hpp"

#include <algorithm>
#include <array>

namespace ddl::commands::health {
namespace {

constexpr std::int64_t kLeastShm = std::int64_t{256} << 20;
constexpr std::int64_t kClockToleranceMs = 1000;

constexpr Advice kUnanswered = {Severity::kWarning,
                                "a worker that makes the same query will hang, and block all other workers",
                                "look at dmesg, nvidia-smi and the file servers there, or leave the node out"};
constexpr Advice kSmallShm = {
    Severity::kWarning, "NCCL and data loaders pass tensors through it, and die of a bus error when it is full",
    "delete old files in it, or enlarge it: docker run --shm-size=8g, mount -o remount,size=8G /dev/shm"};
constexpr Advice kReadOnlyShm = {
    Severity::kWarning, "NCCL and data loaders pass tensors through it, and fail without it",
    "mount -o remount,rw /dev/shm and chmod 1777 /dev/shm, or give the container one of its own"};
constexpr Advice kGpuInUse = {Severity::kWarning, "a worker there may run out of GPU memory, or slow all others down",
                              "stop the processes that nvidia-smi lists there, or choose other GPUs with --devices"};
constexpr Advice kBrokenDevice = {Severity::kError, "workers that use this device will fail or hang",
                                  "do that, or leave the node out; dmesg has the driver's account"};
constexpr Advice kPortDown = {Severity::kWarning, "NCCL will share the remaining ports, or fall back to TCP",
                              "check its cable and switch port (ibstat), or leave the node out"};
constexpr Advice kOtherVersion = {
    Severity::kWarning, "ranks that run different code may fail to connect, hang, or compute different results",
    "install the same version on all nodes"};
constexpr Advice kClockApart = {Severity::kWarning,
                                "logs and checkpoints appear in the wrong order, and credentials may count as expired",
                                "start time synchronisation there (chrony, systemd-timesyncd)"};

struct LimitRule {
    std::int64_t NodeFacts::*value;
    std::string_view name;
    bool in_bytes;
    std::int64_t least;  // A limit below this value is always reported.
    // A limit below this value is reported if the median node's limit is more than twice as high.
    std::int64_t plenty;
    Advice advice;
};
constexpr std::array<LimitRule, 4> kLimitRules = {{
    {&NodeFacts::open_files,
     "open files",
     false,
     1024,
     16'384,
     {Severity::kWarning, "every connection and every shared tensor takes a descriptor",
      "raise ulimit -n where ddlaunch is started"}},
    {&NodeFacts::processes,
     "processes",
     false,
     1024,
     8192,
     {Severity::kWarning, "every thread of every worker and data loader counts against it",
      "raise ulimit -u where ddlaunch is started"}},
    {&NodeFacts::address_space,
     "address space",
     true,
     0,
     std::int64_t{1} << 40,
     {Severity::kWarning, "CUDA and mapped files reserve far more address space than they use",
      "set ulimit -v unlimited where ddlaunch is started"}},
    {&NodeFacts::locked_memory,
     "locked memory",
     true,
     std::int64_t{1} << 30,
     0,
     {Severity::kWarning, "InfiniBand and RoCE cannot register their buffers",
      "set ulimit -l unlimited where ddlaunch is started; docker run --ulimit memlock=-1"}},
}};

// Returns the node with the median of `value`, among the nodes for which it is known. Of two middle values, the larger
// one is taken. Returns the first node if no node knows the value.
const NodeFacts& median_node(const Nodes& nodes, std::int64_t NodeFacts::*value) {
    std::vector<std::int64_t> known;
    for (const NodeFacts& node : nodes) {
        if (node.*value != kUnknown) {
            known.push_back(node.*value);
        }
    }
    std::sort(known.begin(), known.end());
    for (const NodeFacts& node : nodes) {
        if (!known.empty() && node.*value == known[known.size() / 2]) {
            return node;
        }
    }
    return nodes.front();
}

void judge_alone(const NodeFacts& node, std::size_t index, Findings& findings) {
    if (!node.unanswered.empty()) {
        findings.add(kUnanswered, index, {"no answer from ", node.unanswered});
    }
    if (node.shm_read_only) {
        findings.add(kReadOnlyShm, index, {"/dev/shm is read-only"});
    } else if (node.shm_bytes != kUnknown && node.shm_bytes < kLeastShm) {
        findings.add(kSmallShm, index, {"/dev/shm holds only ", size_text(node.shm_bytes)});
    } else if (node.shm_free != kUnknown && node.shm_free < kLeastShm / 2) {
        findings.add(kSmallShm, index, {"/dev/shm has only ", size_text(node.shm_free), " free"});
    }
    if (!node.ports_down.empty()) {
        findings.add(kPortDown, index, {"InfiniBand has been up and is down on ", node.ports_down});
    }
    if (!node.gpu_users.empty()) {
        findings.add(kGpuInUse, index, {node.gpu_users});
    }
}

void judge_limit(const Nodes& nodes, const LimitRule& rule, Findings& findings) {
    const auto text = [&rule](std::int64_t value) -> std::string {
        if (value == kUnlimited) {
            return "unlimited";
        }
        return rule.in_bytes ? size_text(value) : std::to_string(value);
    };
    const NodeFacts& usual = median_node(nodes, rule.value);
    for (std::size_t i = 0; i < nodes.size(); ++i) {
        const std::int64_t value = nodes[i].*rule.value;
        const bool unusual = value < usual.*rule.value / 2;
        if (value != kUnknown && (value < rule.least || (unusual && value < rule.plenty))) {
            findings.add(rule.advice, i,
                         {"the limit on ", rule.name, " is ", text(value),
                          unusual ? concat({", but ", text(usual.*rule.value), " on ", usual.name}) : ""});
        }
    }
}

// Reports the nodes whose software versions differ from the most frequent ones. Only nodes with the same role are
// compared, because different roles may run different software on purpose.
void judge_versions(const Nodes& nodes, Findings& findings) {
    struct Group {
        std::string_view of;
        std::vector<std::size_t> nodes;
        std::vector<std::string> values;
    };
    std::map<std::string, Group> groups;
    for (std::size_t i = 0; i < nodes.size(); ++i) {
        for (const Version& version : nodes[i].versions) {
            Group& group = groups[concat({nodes[i].role, "\n", version.of})];
            group.of = version.of;
            group.nodes.push_back(i);
            group.values.push_back(version.value);
        }
    }
    for (const auto& [key, group] : groups) {
        const std::size_t usual = most_usual(group.values);
        for (std::size_t i = 0; i < group.values.size(); ++i) {
            if (!group.values[i].empty() && group.values[i] != group.values[usual]) {
                findings.add(kOtherVersion, group.nodes[i],
                             {group.of, " is ", group.values[i], ", but ", group.values[usual], " on ",
                              nodes[group.nodes[usual]].name});
            }
        }
    }
}

// Reports the nodes whose clocks differ from a reference node's clock. Each node has read its clock before and after
// the same barrier, so the intervals of correct clocks overlap. A delay only widens an interval, so it can hide a clock
// difference but never cause a false report.
void judge_clocks(const Nodes& nodes, Findings& findings) {
    const NodeFacts& usual = nodes.size() == 2 ? nodes.front() : median_node(nodes, &NodeFacts::clock_after);
    for (std::size_t i = 0; i < nodes.size() && usual.clock_after != kUnknown; ++i) {
        const std::int64_t ahead = nodes[i].clock_before - usual.clock_after;
        const std::int64_t apart = std::max(ahead, usual.clock_before - nodes[i].clock_after);
        if (nodes[i].clock_after != kUnknown && apart > kClockToleranceMs) {
            findings.add(kClockApart, i,
                         {"the clock is ", std::to_string((apart + 500) / 1000),
                          ahead > 0 ? " s ahead of" : " s behind", " that of ", usual.name});
        }
    }
}

}  // namespace

void normalise(Nodes& nodes) {
    std::map<std::string, std::size_t> counts;
    for (const NodeFacts& node : nodes) {
        ++counts[node.name];
    }
    for (std::size_t i = 0; i < nodes.size(); ++i) {
        NodeFacts& node = nodes[i];
        if (counts[node.name] > 1) {
            node.name += concat({" (node ", std::to_string(i), node.address.empty() ? "" : " at ", node.address, ")"});
        }
        std::erase_if(node.links,
                      [&nodes](const Link& link) { return link.peer < 0 || link.peer >= std::ssize(nodes); });
    }
}

std::vector<Finding> judge(const Nodes& nodes) {
    Findings findings;
    // Report hardware faults first, because they explain the NCCL errors that follow.
    for (std::size_t i = 0; i < nodes.size(); ++i) {
        if (!nodes[i].hardware_fault.empty()) {
            findings.add(kBrokenDevice, i, {nodes[i].hardware_fault});
        }
    }
    judge_addressing(nodes, findings);
    judge_links(nodes, findings);
    judge_gpus(nodes, findings);
    for (std::size_t i = 0; i < nodes.size(); ++i) {
        judge_alone(nodes[i], i, findings);
    }
    for (const LimitRule& rule : kLimitRules) {
        judge_limit(nodes, rule, findings);
    }
    judge_versions(nodes, findings);
    judge_clocks(nodes, findings);
    return findings.errors_first();
}

}  // namespace ddl::commands::health
