// Settings, events and effects of core::Node as one line of text each: what --debug-log writes and a scenario replays.
//
// "WorkerEnded{local_rank=1, status=7, stderr_tail=["no data"]}". What is 0, no, empty or none is left out. Times are
// seconds since the machine's boot. Settings and events can be read back exactly, by the program that wrote them; one
// of another release may name an unknown member. Pure.
#pragma once

#include <string>
#include <string_view>

#include "base/result.hpp"
#include "core/node.hpp"

namespace ddl::core {

[[nodiscard]] std::string record(const NodeSettings& settings);
[[nodiscard]] std::string record(const NodeEvent& event);
[[nodiscard]] std::string record(const NodeEffect& effect);
[[nodiscard]] std::string record(Instant time);

// Errors name the place that was not understood.
[[nodiscard]] Result<NodeSettings> recorded_settings(std::string_view text);
[[nodiscard]] Result<NodeEvent> recorded_event(std::string_view text);
[[nodiscard]] Result<Instant> recorded_time(std::string_view text);

}  // namespace ddl::core
