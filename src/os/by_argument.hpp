// Finds processes by their command lines.
//
// signal_by_argument() is for run::tell_agent, which reaches an agent on its host in a second process. The hit is
// pinned by a pidfd before it is judged, so a number that is given anew in between is never signalled. Only processes
// that have the argument as a whole word count: not a shell whose script holds it somewhere, and no child that still
// looks like its parent.
#pragma once

#include <sys/types.h>

#include <string>

namespace ddl::os {

// Returns the process whose stacks show what the worker does. That is program_of(worker), unless that process is a tool
// whose arguments end in the command of one of its descendants, as in `perf stat ./train`.
[[nodiscard]] pid_t program_behind_tools(pid_t worker);

// Signals the process that has `argument`. False if there is none, or it may not be signalled.
[[nodiscard]] bool signal_by_argument(const std::string& argument, int signal);

}  // namespace ddl::os
