// Parses one line of an --events file, which this release or an earlier one has written.
//
// `ddlaunch timeline` uses this parser. It does no I/O, and ignores unknown JSON keys.
#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <string_view>

#include "wire/job_event.hpp"

namespace ddl::commands {

struct EventLine : wire::JobEvent {
    // The event's kind as the file spells it. It is kept even if this release does not know that kind.
    std::string name;
    std::string node;  // The node that wrote the event.
    // The timestamp as the file spells it. It is empty for files of the first release, which wrote none.
    std::string time;
    // The event's time in microseconds since 1970. If `time` is empty, it counts from the boot of the writing machine.
    std::int64_t at_us = 0;
    // The event's time in nanoseconds since the machine's boot, or -1 if the line does not have it.
    std::int64_t t_ns = -1;
};

// Returns the event in `line`, or nullopt if the line is truncated or holds no event.
[[nodiscard]] std::optional<EventLine> read_event_line(std::string_view line);

}  // namespace ddl::commands
