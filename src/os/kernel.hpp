// Wraps the system calls that came with Linux 5.1 to 5.9 (pidfds, clone3, close_range), with fallbacks for Linux 4.18
// and for sandboxes.
//
// No other code makes these calls. This code compiles with the kernel headers of 4.18, which packages are built with.
#pragma once

#include <sys/types.h>

#include "os/fd.hpp"

namespace ddl::os {

// Returns CLONE_PIDFD if the kernel has pidfds that can be polled, and otherwise 0.
[[nodiscard]] int clone_pidfd_flag();

// Starts a child in the cgroup whose directory is open as `cgroup`. As with vfork(), the parent waits until the child
// executes or exits, but the child gets a copy of the memory. Returns -1 if the kernel cannot do this.
[[nodiscard]] pid_t fork_into_cgroup(int cgroup, int& pidfd);

// Returns a descriptor that becomes readable once the child has ended, without reaping the child. If descriptors or
// threads have run out, returns an empty Fd and sets errno. Without pidfds, this uses a thread that has all signals
// blocked, and that waits for as long as the child lives.
[[nodiscard]] Fd watch_child(pid_t child);

// Refers to a process in a way that stays correct if its pid is reused. Without pidfds it holds only the pid, and so
// cannot detect a reuse since the caller last checked the process.
class PinnedProcess {
public:
    explicit PinnedProcess(pid_t pid);

    // Sends a signal to the process. Returns false and sets errno if the process is gone, or may not be signalled.
    [[nodiscard]] bool signal(int number) const;

private:
    pid_t pid_;
    Fd pidfd_;
};

// Closes `first` and every descriptor above it. Allocates nothing: may be called between vfork and exec.
void close_from(int first);

}  // namespace ddl::os
