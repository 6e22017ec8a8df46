// Spreads work on gigabytes of memory over several threads, because one thread reaches only a fraction of the speed of
// the memory or of a GPU's link.
//
// The threads live only during a call, and receive none of the program's signals.
#pragma once

#include <cstddef>
#include <functional>
#include <optional>

namespace ddl::state {

// Returns the number of the next task that no thread has taken. Returns nullopt if none is left, or if a task has
// failed.
using NextTask = std::function<std::optional<std::size_t>()>;

// Calls `work` in up to `max_threads` threads, one of which is the caller's. Each call takes tasks until none is left.
// There are fewer threads if the process has fewer CPUs or tasks, or if the system refuses a thread. Blocks until all
// calls have returned, and then throws the first of their exceptions.
void share_tasks(std::size_t tasks, std::size_t max_threads, const std::function<void(const NextTask&)>& work);

}  // namespace ddl::state
