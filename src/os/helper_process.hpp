// What the agent's forked helpers, such as os::Guard and run::FileProcess, have in common.
//
// They are ordinary children. Code that looks for leftovers of workers must spare their pids.
#pragma once

#include <sys/types.h>

#include "os/fd.hpp"

namespace ddl::os {

// As fork(). The helper has all signals blocked from its first moment, so that no Ctrl-C ends it before its work is
// done.
[[nodiscard]] pid_t fork_helper();

// In the helper: closes every descriptor but `fd`, whose number changes, and points 0, 1 and 2 at /dev/null. A reader
// of the agent's output must see its end when the agent dies.
[[nodiscard]] Fd keep_only(Fd fd);

enum class OnTimeout { kKill, kLeave };

// In the agent: waits up to a second for a helper that was told to end, and reaps it. One that was killed for the
// timeout gets another second. `pidfd` is from watch_child.
void await_helper(pid_t pid, const Fd& pidfd, OnTimeout on_timeout);

}  // namespace ddl::os
