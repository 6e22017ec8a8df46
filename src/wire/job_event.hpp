// One thing that happened in a job: a line of --events, an entry of a history, a mark on the timeline.
//
// Which members an event has follows from its kind (docs/reference/outputs.md). Their names are the released keys;
// wire/job_status_members.hpp lists them once for all writers and readers.
#pragma once

#include <cstdint>
#include <optional>
#include <string>

#include "wire/job_account.hpp"
#include "wire/job_states.hpp"

namespace ddl::wire {

struct JobEvent {
    EventKind event{};
    std::string text{};
    std::string host{};  // that it is about; empty: none
    std::optional<int> rank{};
    std::optional<DeathKind> cause{};  // of a restart or a hang
    std::optional<int> status{};       // exit code or signal
    std::uint64_t generation = 0;
    std::int64_t time_ms = 0;
    std::optional<int> round{};  // counted 1, 2, 3

    // Of kJobOver and kRound.
    std::optional<int> exit_code{};
    std::optional<int> restart_count{};
    std::optional<int> group_rank{};
    std::optional<int> world_size{};
    std::optional<int> base_rank{};
    std::optional<int> workers{};
    std::optional<int> nodes{};
    std::optional<std::string> store{};
    std::optional<std::string> logs{};
    std::optional<std::string> why{};
    std::optional<JobAccount> account{};

    // Of a worker. The last three are 0 or 1.
    std::optional<int> local_rank{};
    std::optional<int> pid{};
    std::optional<int> preloaded{};
    std::optional<int> signalled{};
    std::optional<int> stopped{};
};

}  // namespace ddl::wire
