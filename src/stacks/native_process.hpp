// Reads the native stacks of a running process's threads. The stack reader owns one NativeProcess per process.
//
// It stops one thread at a time, for about 0.1 ms, and does not stop a thread again while it stays in the same system
// call. A thread that cannot or should not be stopped is unwound from the stack pointer and program counter in /proc.
// Such a stack ends at the first frame that needs any other register.
#pragma once

#include <map>

#include "os/fd.hpp"
#include "os/procfs.hpp"
#include "stacks/stack_request.hpp"
#include "stacks/system_call.hpp"
#include "stacks/traced_threads.hpp"
#include "stacks/unwinder.hpp"

namespace ddl::stacks {

// Returns the message for a ptrace call that was refused with errno `error`. It names the usual remedies.
[[nodiscard]] std::string ptrace_refusal(int error);

class NativeProcess {
public:
    NativeProcess(const UnwindTable& module, TracedThreads& traced, pid_t pid);

    [[nodiscard]] StackAnswer answer(const StackRequest& request);

private:
    enum class Sighting : std::uint8_t { kOther, kRunning, kWaiting };

    struct Thread {
        ThreadStack last;
        // The text of /proc/PID/task/TID/syscall at the time when `last` was read.
        std::string call;
        // The kernel's count of the thread's sleeps that is expected as long as the thread does not wake up by itself.
        std::uint64_t sleeps = 0;
        // Until this time, the thread may still be in a read or write that a ptrace stop would cut short.
        Instant transfer_until{};
        Instant looked_at{};
        // When the present series of looks began. A series ends after two seconds without a look.
        Instant first_looked_at{};
        // The thread's time outside the kernel at the start of that series, or at its last transfer if that is later.
        std::int64_t first_user_ticks = 0;
        // Whether the thread has computed or read much from a file since then. If not, it may have been in one system
        // call all along, or have waited for a CPU in the middle of one.
        bool has_advanced = false;
        // What this thread had read and written at `looked_at`.
        std::int64_t read_bytes = 0;
        std::int64_t written_bytes = 0;
        bool is_of_library = false;
        Sighting sighting{};  // what the thread was doing at the previous request

        void look_for_transfer(pid_t pid, pid_t id, const SystemCall& now);
        [[nodiscard]] bool may_stop(StackRequest::Kind kind, const SystemCall& now, bool has_woken);
    };

    [[nodiscard]] std::vector<pid_t> threads_by_interest();
    // Looks at the running threads among `ids` again and again, until each has advanced, transferred or fallen asleep.
    // It gives up on a thread half a second into its series of looks.
    void observe_running(std::vector<pid_t> ids);
    // Refreshes the stack in `thread.last`. Returns 0, or an errno if ptrace is forbidden.
    [[nodiscard]] int update(pid_t id, Thread& thread, StackRequest::Kind kind);

    TracedThreads& traced_;
    pid_t pid_;
    os::Fd memory_;
    Unwinder unwinder_;
    std::map<pid_t, Thread> threads_;
};

}  // namespace ddl::stacks
