// One line of an --events file, read back: of this release or an earlier one.
//
// Pure; for `ddlaunch timeline`. Keys that are not known are ignored.
#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <string_view>

#include "wire/job_states.hpp"

namespace ddl::run {

struct EventLine {
    std::string event;       // as written, also if it is of a later release
    std::string node;        // that wrote it
    std::string host;        // that it is about
    std::string text;        // "text" or "why"
    std::string time;        // as written; the first release has none
    std::int64_t at_us = 0;  // of `time` since 1970; without one, since that machine's boot
    std::int64_t t_ns = -1;  // this and all below: -1 if missing
    std::int64_t generation = -1;
    std::int64_t group_rank = -1;
    std::int64_t world_size = -1;
    std::int64_t rank = -1;
    std::int64_t local_rank = -1;
    std::int64_t pid = -1;
    std::int64_t signalled = -1;
    std::int64_t stopped = -1;
    std::int64_t status = -1;  // "status" or "exit_code"

    [[nodiscard]] wire::EventKind kind() const {
        return wire::kind_named<wire::EventKind>(event).value_or(wire::EventKind::kUnknown);
    }
};

[[nodiscard]] std::optional<EventLine> read_event_line(std::string_view line);  // nullopt: cut off, or no event

}  // namespace ddl::run
