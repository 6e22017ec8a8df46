// Defines the lines of --debug-log. Each is one JSON object, written by wire::JsonWriter so that every value survives:
//
//   {"format":2,"release":"1.0.0","time_ns":16141068763305,"settings":{"agent":{...},...}}
//   {"time_ns":16141070001200,"event":{"AgentEvent":{"WorkerStarted":{"local_rank":0,"pid":4711}}}}
//   {"effect":{"Say":{"severity":1,"message":{...}}}}
//
// An event is followed by its effects. Times are nanoseconds, and time_ns counts from the machine's boot.
// run::DebugLog writes the lines, and tests/scenario/replay.hpp of the same release reads them.
#pragma once

#include <string>

#include "core/node.hpp"

namespace ddl::core {

struct StartRecord {
    int format = 0;
    std::string release;
    Instant time;
    NodeSettings settings;
};

struct EventRecord {
    Instant time;
    NodeEvent event;
};

struct EffectRecord {
    NodeEffect effect;
};

// Each of these returns one line, with its newline.
[[nodiscard]] std::string record_line(StartRecord record);
[[nodiscard]] std::string record_line(EventRecord record);
[[nodiscard]] std::string record_line(EffectRecord record);

}  // namespace ddl::core
