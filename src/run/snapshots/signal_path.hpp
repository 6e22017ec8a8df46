// Detects a parent shell that would not forward SIGTERM to the agent, which would lose the last snapshot at a stop.
//
// Slurm sends SIGTERM only to its task's process, and a container runtime only to the container's first process. Both
// kill all other processes when that process has ended or the grace period is over. SnapshotService checks once, at the
// first snapshot. There is no warning about a program that might forward the signal, because /proc does not show what a
// signal handler does.
#pragma once

#include <string>

namespace ddl::run {

// Returns a warning that includes the remedy, or "" if no parent process is found that would withhold SIGTERM.
[[nodiscard]] std::string check_signal_path();

}  // namespace ddl::run
