#include "state/engine/check_notes.hpp"

#include "base/concat.hpp"
#include "state/peers/exchange.hpp"

namespace ddl::state {

// The agent holds the notes that were taken in this launch. Those of an earlier launch are in a file on disk.
std::string notes_on_this_node(const AgentParts& agent, const wire::PartName& part) {
    const std::string path = concat({agent.directory(), "/", wire::observations_name(part)});
    return agent.observed(part) + read_start_of_file(path, wire::kMaxObservedBytes).value_or("");
}

std::string fetch_missing_notes(const SnapshotSession& session, const ResumeTask& task,
                                const std::optional<ddlaunch::Store>& store) {
    constexpr std::size_t kMaxServedRanks = 64;
    const ddlaunch::World& world = session.world;
    const bool is_checked = session.uses_pieces && task.chosen.world_size == task.next.world_size;
    std::optional<ddlaunch::Store> keys = prefixed(store, task.next, "notes");
    if (!keys || !is_checked || world.local_world_size == world.world_size) {
        return "";
    }
    const wire::PartName own{task.chosen, static_cast<std::uint64_t>(world.rank)};
    Exchange exchange(keys, world.rank, world.world_size);
    // A rank that lacks its notes puts its rank plus 1 into one of these slots. An unused slot holds 0.
    Exchange::Values requests(kMaxServedRanks);
    requests[own.index % kMaxServedRanks] = notes_on_this_node(session.agent, own).empty() ? own.index + 1 : 0;
    requests = exchange.greatest(requests);
    std::erase(requests, 0U);
    if (requests.empty()) {
        return "";
    }
    for (const std::uint64_t request : is_first_on_node(world) ? requests : Exchange::Values()) {
        if (const std::string notes = notes_on_this_node(session.agent, {task.chosen, request - 1}); !notes.empty()) {
            keys->set(std::to_string(request - 1), notes);
        }
    }
    // This barrier waits until all nodes have put the requested notes into the store.
    static_cast<void>(exchange.greatest({0}));
    const std::optional<std::string> notes = keys->try_get(std::to_string(own.index));
    if (notes) {
        keys->delete_key(std::to_string(own.index));
    }
    return notes.value_or("");
}

}  // namespace ddl::state
