// Reads what each thread of a process waits for, from /proc and from a Python interpreter's memory.
//
// WorkerInspection calls this. The process is not stopped and notices nothing. The calls block while the process's
// memory map is locked, so run them inside os::bounded_read().
#pragma once

#include <sys/types.h>

#include <set>
#include <string>

#include "core/hangs/rank_wait.hpp"

namespace ddl::run {

// Takes the snapshot of process `pid`. `worker` is the process that the agent has started, which is `pid` or its
// ancestor. A wait on one of the worker's standard streams counts as a wait for the console.
[[nodiscard]] core::ProcessSnapshot take_process_snapshot(pid_t pid, pid_t worker);

// Returns those of `objects` that the process has open or mapped. Each is a ThreadSnapshot::shared_object.
[[nodiscard]] std::set<std::string> objects_held_by(pid_t pid, const std::set<std::string>& objects);

}  // namespace ddl::run
