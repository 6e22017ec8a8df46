// Reads what each thread of a process waits for, from /proc and from a Python interpreter's memory.
//
// run::WorkerInspection calls this. The process is not stopped and notices nothing. The call blocks while the process's
// memory map is locked, so run it inside os::bounded_read().
#pragma once

#include <sys/types.h>

#include "core/hangs/rank_wait.hpp"

namespace ddl::stacks {

// Takes the snapshot of process `pid`. `worker` is the process that the agent has started, which is `pid` or its
// ancestor. A wait on one of the worker's standard streams counts as a wait for the console.
[[nodiscard]] core::ProcessSnapshot take_process_snapshot(pid_t pid, pid_t worker);

}  // namespace ddl::stacks
