#include "run/hangs/worker_tree.hpp"

#include <algorithm>
#include <map>
#include <set>
#include <utility>

#include "os/by_argument.hpp"
#include "os/process_counters.hpp"

namespace ddl::run {

std::vector<TreeProcess> read_worker_tree(pid_t worker) {
    std::optional<os::ProcessFacts> own = os::read_process(worker);
    if (!own) {
        return {};
    }
    std::vector<TreeProcess> tree{{std::move(*own)}};
    std::set<pid_t> trackers;
    for (os::ProcessFacts& facts : os::descendants_of(worker, {})) {  // A parent comes before its children.
        const bool is_tracker = facts.command == "wandb-core" || trackers.contains(facts.parent);
        if (is_tracker) {
            trackers.insert(facts.pid);
        }
        tree.push_back({std::move(facts), is_tracker});
    }
    const pid_t program = tree.size() > 1 ? os::program_behind_tools(worker) : worker;
    std::ranges::stable_partition(tree, [program](const TreeProcess& process) { return process.facts.pid == program; });
    return tree;
}

std::vector<pid_t> processes_outside(const std::vector<pid_t>& workers) {
    std::set<pid_t> inside(workers.begin(), workers.end());
    for (const pid_t worker : workers) {
        for (const os::ProcessFacts& facts : os::descendants_of(worker, {})) {
            inside.insert(facts.pid);
        }
    }
    std::vector<pid_t> outside;
    for (const os::ProcessFacts& facts : os::all_processes()) {
        if (facts.has_image && !inside.contains(facts.pid)) {
            outside.push_back(facts.pid);
        }
    }
    return outside;
}

// Only the ports are hashed, because the two ends may know each other under different addresses.
int hash_of_peers(const std::vector<TreeProcess>& tree, std::uint16_t store_port) {
    const std::map<std::string, os::TcpTraffic> all = os::read_tcp_traffic();
    const auto add_connections = [&all, store_port](pid_t pid, std::map<std::string, int>& hashes) {
        constexpr std::uint64_t kGoldenRatio = 0x9E3779B97F4A7C15;
        for (const auto& [fd, target] : os::descriptor_targets(pid)) {
            const auto found = all.find(target);
            const os::TcpTraffic one = found == all.end() ? os::TcpTraffic() : found->second;
            if (one.has_ephemeral_local_port && one.has_ephemeral_remote_port && one.remote_port != store_port &&
                one.local_port != store_port) {
                const auto [low, high] = std::minmax(one.local_port, one.remote_port);
                hashes[target] = static_cast<int>((((std::uint64_t{low} << 16U) | high) * kGoldenRatio) >> 33U);
            }
        }
    };
    std::map<std::string, int> own;
    std::map<std::string, int> of_helpers;
    for (const TreeProcess& process : tree) {
        add_connections(process.facts.pid, own);
    }
    for (const os::ProcessFacts& process : os::all_processes()) {  // A Slurm task may use the helper of a neighbour.
        if (process.command.starts_with("ddl-")) {
            add_connections(process.pid, of_helpers);
        }
    }
    int sum = 0;
    for (const auto& [socket, hash] : own) {
        sum ^=
            std::ranges::any_of(of_helpers, [&hash = hash](const auto& one) { return one.second == hash; }) ? 0 : hash;
    }
    return sum;
}

}  // namespace ddl::run
