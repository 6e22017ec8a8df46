#include "core/live/task_nodes.hpp"

#include <map>
#include <set>
#include <utility>

namespace ddl::core {
namespace {

// Merges a task's status into its machine's. The machine shows the state of its first task that neither runs nor has
// finished. Without such a task, it shows as running until all its tasks have finished.
void add_task(wire::NodeStatus& machine, wire::NodeStatus task) {
    using enum wire::NodeState;
    if (machine.state == kFinished || (machine.state == kRunning && task.state != kFinished)) {
        machine.state = task.state;
    }
    machine.answered = machine.answered && task.answered;
    machine.coordinator = machine.coordinator || task.coordinator;
    machine.base_rank = task.base_rank == machine.base_rank + machine.workers ? machine.base_rank : -1;
    for (wire::RankStatus& rank : task.ranks) {
        rank.local_rank = machine.workers;
        machine.ranks.push_back(std::move(rank));
    }
    machine.workers += task.workers;
}

}  // namespace

wire::JobStatus with_machines_as_nodes(wire::JobStatus status, int machines) {
    std::map<std::string, std::size_t> places;
    for (wire::NodeStatus& task : std::exchange(status.nodes, {})) {
        const auto [place, is_new] = places.try_emplace(task.name, status.nodes.size());
        if (is_new) {
            task.group_rank = task.group_rank < 0 ? -1 : static_cast<int>(place->second);
            status.nodes.push_back(std::move(task));
        } else {
            add_task(status.nodes[place->second], std::move(task));
        }
    }
    status.min_nodes = status.max_nodes = machines;
    return status;
}

Overview with_machines_as_nodes(Overview view, int machines) {
    std::set<std::string> names;
    const std::vector<PeerId> tasks = std::exchange(view.peers, {});
    for (std::size_t task = 0; task < tasks.size(); ++task) {
        if (names.insert(view.status.nodes[task].name).second) {
            view.peers.push_back(tasks[task]);
        }
    }
    view.status = with_machines_as_nodes(std::move(view.status), machines);
    view.sizes = {.min = machines, .max = machines};
    return view;
}

}  // namespace ddl::core
