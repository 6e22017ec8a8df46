// Defines the job note (job_note.hpp) by which a worker asks for a restart that --max-restarts does not count.
//
// The note's key names the purpose, and its text is the reason for the user. When the note reaches the coordinator, the
// round of the note's generation ends at once. A worker never writes a key that an earlier round has written, so each
// purpose gets one restart in a launch.
#pragma once

#include <string_view>

namespace ddl::wire {

inline constexpr std::string_view kFreeRestartPrefix = "free-restart/";

}  // namespace ddl::wire
