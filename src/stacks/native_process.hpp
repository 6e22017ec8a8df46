// Reads the stacks of a living process's threads.
//
// Owned by the stack reader, one for each process. It stops one thread at a time, for about 0.1 ms, and not again while
// that thread stays in one system call. A thread that cannot or should not be stopped is unwound from what /proc tells,
// which ends at the first frame that needs another register than the stack pointer.
#pragma once

#include <map>

#include "os/fd.hpp"
#include "os/procfs.hpp"
#include "stacks/stack_request.hpp"
#include "stacks/system_call.hpp"
#include "stacks/traced_threads.hpp"
#include "stacks/unwinder.hpp"

namespace ddl::stacks {

// `error`: an errno of ptrace. The text names the usual remedies.
[[nodiscard]] std::string ptrace_refusal(int error);

class NativeProcess {
public:
    NativeProcess(const UnwindTable& module, TracedThreads& traced, pid_t pid);

    [[nodiscard]] StackAnswer answer(const StackRequest& request);

private:
    enum class Sighting : std::uint8_t { kOther, kRunning, kWaiting };

    struct Thread {
        ThreadStack last;
        std::string call;          // /proc/PID/task/TID/syscall, when `last` was read
        std::uint64_t sleeps = 0;  // as the kernel will count them if it does not wake up
        Instant transfer_until{};  // it may still be in a call that a stop would cut short
        bool is_of_library = false;
        Sighting sighting{};  // at the last request

        [[nodiscard]] bool may_stop(StackRequest::Kind kind, const SystemCall& now, bool has_woken);
    };

    [[nodiscard]] std::vector<pid_t> threads_by_interest();
    [[nodiscard]] int update(pid_t id, Thread& thread, StackRequest::Kind kind);  // an errno if ptrace is forbidden

    TracedThreads& traced_;
    pid_t pid_;
    os::Fd memory_;
    Unwinder unwinder_;
    std::map<pid_t, Thread> threads_;
};

}  // namespace ddl::stacks
