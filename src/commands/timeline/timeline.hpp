// Builds a timeline from the events in --events files: the job's rounds, the lifetime of each worker, and incidents
// such as restarts and lost nodes.
//
// `ddlaunch timeline` uses this file, which does no I/O. The events may be in any order, may be duplicated, and may
// come from several jobs that ran one after the other. All times are in microseconds since the first event.
#pragma once

#include <cstddef>
#include <cstdint>
#include <string>
#include <vector>

#include "commands/timeline/event_line.hpp"

namespace ddl::commands {

struct Timeline {
    // How a worker's run in one round ended. The values are ordered by severity, with the most severe last.
    enum class End : std::uint8_t { kFinished, kKept, kUnknown, kStopped, kLost, kFailed };

    struct Round {
        std::uint64_t generation = 0;
        int number = 0;  // The round's number within its job, starting at 1.
        std::int64_t world_size = 0;
        std::int64_t from = 0;
        std::int64_t to = 0;
    };
    struct Worker {
        std::size_t round = 0;  // The index of the worker's round in Timeline::rounds.
        std::int64_t rank = 0;
        std::int64_t local_rank = 0;
        std::int64_t pid = 0;
        std::int64_t from = 0;
        std::int64_t to = 0;
        // The row of its node in which the worker is drawn. Workers in the same lane never overlap in time.
        std::int64_t lane = 0;
        End end = End::kUnknown;
        int signal = 0;  // The signal that killed the worker, or 0.
        std::string how = "no end recorded";
    };
    struct Node {
        std::string name;
        std::int64_t lanes = 1;
        std::vector<Worker> workers;  // The workers are sorted by their start time.
    };
    struct Incident {
        std::int64_t at = 0;
        std::string name;
        std::string text;
        bool bad = false;
    };

    std::string began;  // The timestamp of the first event. It is empty if that event has none.
    std::int64_t length = 0;
    std::vector<Round> rounds;
    std::vector<Node> nodes;
    std::vector<Incident> incidents;
    // How the last job has spent its time. It is set only if that job has ended.
    std::optional<wire::JobAccount> account;
};

[[nodiscard]] Timeline make_timeline(std::vector<EventLine> events);

// Returns the timeline as JSON in the Trace Event Format, which Perfetto and chrome://tracing read.
[[nodiscard]] std::string timeline_trace(const Timeline& timeline);
[[nodiscard]] std::string timeline_svg(const Timeline& timeline);

}  // namespace ddl::commands
