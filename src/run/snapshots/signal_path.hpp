// Finds a shell above the agent that would keep a stop's SIGTERM from it, and so cost the last snapshot.
//
// Slurm signals its task, and a container runtime its first process. Both kill all others when that one has ended, or
// when the grace is over. SnapshotService asks once, at the first snapshot. Nothing is said where a program may pass
// the signal on, since /proc does not show what a handler does.
#pragma once

#include <string>

namespace ddl::run {

// Returns a warning with the remedy, or "" if no such shell is seen.
[[nodiscard]] std::string check_signal_path();

}  // namespace ddl::run
