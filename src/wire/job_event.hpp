// Describes one event in a job. It becomes a line of --events, an entry of the job's history or a mark on the timeline.
//
// The event's kind determines which members are set (docs/reference/outputs.md). The members' names are public JSON
// keys. wire/job_status_members.hpp lists them once for all writers and readers.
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
    std::string host{};  // The host that the event concerns, or empty if it concerns none.
    std::optional<int> rank{};
    std::optional<DeathKind> cause{};  // For a restart or a hang, the kind of failure behind it.
    std::optional<int> status{};       // exit code or signal
    std::uint64_t generation = 0;
    std::int64_t time_ms = 0;
    std::optional<int> round{};  // The number of the round, counted from 1.

    // The following members are used by events of the kinds kJobOver and kRound.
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

    // The following members are used by events about a worker. `preloaded`, `signalled` and `stopped` are 0 or 1.
    std::optional<int> local_rank{};
    std::optional<int> pid{};
    std::optional<int> preloaded{};
    std::optional<int> signalled{};
    std::optional<int> stopped{};

    // The following members are used by events of the kind kFinding. `holds` is 0 or 1.
    std::optional<FindingKind> finding{};
    std::optional<int> holds{};
};

}  // namespace ddl::wire
