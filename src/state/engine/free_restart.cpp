#include "state/engine/free_restart.hpp"

#include <poll.h>

#include <csignal>
#include <vector>

#include "base/concat.hpp"
#include "ddlaunch/collectives.hpp"
#include "ddlaunch/worker.hpp"
#include "wire/free_restart.hpp"
#include "worker/agent_notes.hpp"

namespace ddl::state {

void restart_once(std::string_view purpose, const std::string& why, RestartCallers callers) {
    const ddlaunch::World world = ddlaunch::World::from_environment();
    // The final slash keeps one purpose from being a prefix of another.
    const std::string key = concat({wire::kFreeRestartPrefix, purpose, "/"});
    const std::vector<wire::JobNote> earlier = worker::notes_with_prefix(key);
    struct sigaction ending {};
    struct sigaction handler {};
    ending.sa_handler = SIG_DFL;
    ::sigaction(SIGTERM, &ending, &handler);
    bool is_used = !earlier.empty() && earlier.front().generation != world.generation;
    if (callers == RestartCallers::kAllRanks) {
        // This also keeps the round from ending before all ranks have set their handlers aside.
        is_used = ddlaunch::all_reduce(is_used ? 1 : 0, ddlaunch::Reduction::kMax) != 0;
    }
    if (!is_used && earlier.empty() && (callers == RestartCallers::kAnyRank || world.rank == 0)) {
        worker::put_note(world.generation, key, why);
    }
    const bool waits = !is_used && (callers == RestartCallers::kAllRanks || !worker::notes_with_prefix(key).empty());
    for (const worker::Deadline end(std::chrono::minutes(1)); waits && !end.passed();) {
        ::poll(nullptr, 0, static_cast<int>(end.left().count()));
    }
    ::sigaction(SIGTERM, &handler, nullptr);
}

}  // namespace ddl::state
