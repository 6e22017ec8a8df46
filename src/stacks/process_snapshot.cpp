#include "stacks/process_snapshot.hpp"

#include <sys/syscall.h>
#include <unistd.h>

#include <map>
#include <utility>

#include "os/process.hpp"
#include "os/process_counters.hpp"
#include "os/procfs.hpp"
#include "stacks/python_stack.hpp"
#include "stacks/system_call.hpp"

namespace ddl::stacks {
namespace {

using wire::WaitKind;

// Classifies a wait on the descriptor whose link in /proc is `target`. An unnamed pipe that is not one of the worker's
// standard streams was created by the worker or its children, so a wait on it counts like a wait for a lock.
WaitKind wait_at_descriptor(const std::string& target, pid_t worker) {
    for (const int stream : {STDIN_FILENO, STDOUT_FILENO, STDERR_FILENO}) {
        if (target == os::descriptor_target(worker, stream)) {
            return WaitKind::kConsole;
        }
    }
    if (target.starts_with("/dev/pts/") || target.starts_with("/dev/tty")) {
        return WaitKind::kConsole;
    }
    if (target.starts_with("pipe:")) {
        return WaitKind::kLock;
    }
    return target.starts_with("socket:") ? WaitKind::kSocket : WaitKind::kFile;
}

WaitKind wait_of_thread(const os::ProcessFacts& thread, const SystemCall& call, pid_t worker) {
    if (thread.state == 'T' || thread.state == 't') {
        const bool is_debugged = thread.state == 't' && os::is_stopped(thread.pid);
        return is_debugged ? WaitKind::kDebugger : WaitKind::kSignal;
    }
    if (thread.state == 'D') {
        return WaitKind::kFile;
    }
    if (thread.state == 'Z' || call.waits_without_timeout()) {
        return WaitKind::kLock;
    }
    if (call.is(SYS_restart_syscall)) {  // after a stop, /proc no longer shows the original system call
        return os::read_wait_channel(thread.pid).find("poll") == std::string::npos ? WaitKind::kTimer
                                                                                   : WaitKind::kSocket;
    }
    if (call.sleeps_for_a_time()) {
        return WaitKind::kTimer;
    }
    if (call.reads_or_writes()) {
        return wait_at_descriptor(os::descriptor_target(thread.pid, static_cast<int>(call.argument(0))), worker);
    }
    if (call.waits_for_sockets()) {
        return WaitKind::kSocket;
    }
    if (call.waits_for_signal()) {
        return WaitKind::kSignal;
    }
    return call.is_blocked() ? WaitKind::kFile : WaitKind::kUnknown;
}

// Returns the thread whose pthread_t is `handle`, or null. The C library keeps the block that a pthread_t points to at
// the top of the thread's stack, so this is the thread whose stack pointer lies closest below `handle`.
// `by_stack_pointer` holds the sleeping threads.
core::ThreadSnapshot* thread_with_handle(std::uint64_t handle,
                                         const std::map<std::uint64_t, core::ThreadSnapshot*>& by_stack_pointer) {
    constexpr std::uint64_t kMaxDepth = std::uint64_t{1024} * 1024;
    const auto above = by_stack_pointer.upper_bound(handle);
    if (above == by_stack_pointer.begin() || handle - std::prev(above)->first > kMaxDepth) {
        return nullptr;
    }
    return std::prev(above)->second;
}

}  // namespace

core::ProcessSnapshot take_process_snapshot(pid_t pid, pid_t worker) {
    constexpr std::size_t kFramesToThreadStart = 200;
    core::ProcessSnapshot process;
    std::vector<pid_t> ids = os::threads_of(pid);
    std::ranges::stable_partition(ids, [pid](pid_t id) { return id == pid; });
    process.threads.reserve(ids.size());
    std::map<std::uint64_t, core::ThreadSnapshot*> by_stack_pointer;
    for (const pid_t id : ids) {
        const SystemCall call(read_system_call(pid, id));
        if (const std::optional<os::ProcessFacts> facts = os::read_thread(pid, id)) {
            process.threads.push_back({id, facts->command, wait_of_thread(*facts, call, worker)});
            if (call.is_blocked()) {
                by_stack_pointer[call.registers().values[Registers::kStackPointer]] = &process.threads.back();
            }
        }
    }
    const std::optional<PythonProcess> python = process.threads.empty() ? std::nullopt : PythonProcess::open(pid);
    for (PythonThread& thread : python ? python->threads(kFramesToThreadStart) : std::vector<PythonThread>()) {
        core::ThreadSnapshot* const owner = process.python_threads.empty()
                                                ? &process.threads.front()
                                                : thread_with_handle(thread.handle, by_stack_pointer);
        if (owner != nullptr) {
            owner->python = thread.frames;
        }
        process.python_threads.push_back(std::move(thread.frames));
    }
    return process;
}

}  // namespace ddl::stacks
