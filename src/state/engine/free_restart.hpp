// Lets a worker have all workers of the job restarted, once for each purpose, without using up a restart.
//
// This is the worker's side of wire/free_restart.hpp. It works with --max-restarts=0, and whether or not a training is
// open. No snapshot is taken for the restart.
#pragma once

#include <cstdint>
#include <string>
#include <string_view>

namespace ddl::state {

// Says who calls restart_once(). A caller is ended without its handler for SIGTERM, so all ranks should call if that
// handler could save a wrong state.
enum class RestartCallers : std::uint8_t { kAnyRank, kAllRanks };

// Waits until the agent ends this process, and so normally does not return. It returns if there is no agent, if an
// earlier round of this launch has restarted for the same `purpose`, or if the round has not ended after a minute.
void restart_once(std::string_view purpose, const std::string& why, RestartCallers callers = RestartCallers::kAnyRank);

}  // namespace ddl::state
