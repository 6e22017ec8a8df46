#include "run/hangs/worker_tree.hpp"

#include <algorithm>
#include <set>
#include <utility>

#include "os/by_argument.hpp"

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

}  // namespace ddl::run
