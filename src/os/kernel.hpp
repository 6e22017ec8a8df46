// What came with Linux 5.1 to 5.9 (pidfds, clone3, close_range), and what stands in for it on 4.18 and in sandboxes.
//
// The only place that makes these calls. It needs no headers newer than those of 4.18, which packages are built with.
#pragma once

#include <sys/types.h>

#include "os/fd.hpp"

namespace ddl::os {

// CLONE_PIDFD where the kernel has pidfds that can be polled, else 0.
[[nodiscard]] int clone_pidfd_flag();

// As vfork() with a copy of the memory, into the cgroup of that directory. -1 where the kernel does not do it.
[[nodiscard]] pid_t fork_into_cgroup(int cgroup, int& pidfd);

// Readable once the child has ended; does not reap it. Empty, with errno, if descriptors or threads have run out.
// Without pidfds a thread, all signals blocked, waits for as long as the child lives.
[[nodiscard]] Fd watch_child(pid_t child);

// Names a process even if its pid is given to another one. Without pidfds it is the pid alone, and as good as the
// caller's last look at it.
class PinnedProcess {
public:
    explicit PinnedProcess(pid_t pid);

    // False, with errno, if it is gone or not ours to signal.
    [[nodiscard]] bool signal(int number) const;

private:
    pid_t pid_;
    Fd pidfd_;
};

// Closes `first` and every descriptor above it. Allocates nothing: may be called between vfork and exec.
void close_from(int first);

}  // namespace ddl::os
