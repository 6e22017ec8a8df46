// Reads what each thread of a process waits for, from /proc and from a Python interpreter's memory.
//
// Called by run::WorkerInspection. The process is not stopped and notices nothing. The call blocks while the process's
// memory map is locked, so it belongs into os::bounded_read().
#pragma once

#include <sys/types.h>

#include "core/hangs/rank_wait.hpp"

namespace ddl::stacks {

// `worker` is the process that the agent has started. Its standard streams lead out of the job.
[[nodiscard]] core::ProcessSnapshot take_process_snapshot(pid_t pid, pid_t worker);

}  // namespace ddl::stacks
