#include "run/hangs/process_snapshot.hpp"

#include <sys/stat.h>
#include <sys/syscall.h>
#include <unistd.h>

#include <filesystem>
#include <map>
#include <utility>

#include "os/process.hpp"
#include "os/process_counters.hpp"
#include "os/procfs.hpp"
#include "stacks/process_files.hpp"
#include "stacks/python_stack.hpp"
#include "stacks/system_call.hpp"

namespace ddl::run {
namespace {

using stacks::SystemCall;
using wire::WaitKind;

// Classifies a wait on the descriptor whose link in /proc is `target`. A wait on an unnamed pipe counts like a wait for
// a lock, until WorkerInspection has found out who holds the other end.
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
        return is_debugged ? WaitKind::kDebugger : WaitKind::kSuspended;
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
    if (call.waits_for_signal()) {
        return WaitKind::kSignal;
    }
    if (call.waits_for_sockets()) {
        return WaitKind::kSocket;
    }
    return call.is_blocked() ? WaitKind::kFile : WaitKind::kUnknown;
}

std::string object_name(const stacks::Mapping& mapping) {
    return "memory " + mapping.device + " " + mapping.inode;
}

// Whether any process could still open the mapped file. sem_open() maps a new semaphore under a temporary name, so its
// real name is found by the inode. Python's multiprocessing tells its random names only to its own processes.
bool can_be_opened(pid_t pid, const stacks::Mapping& mapping) {
    std::string name = mapping.path.ends_with(" (deleted)") && !mapping.path.starts_with("/SYSV") ? "" : mapping.path;
    std::error_code error;
    std::filesystem::directory_iterator file("/proc/" + std::to_string(pid) + "/root" + "/dev/shm", error);
    for (; name.empty() && mapping.path.starts_with("/dev/shm/") && file != end(file); file.increment(error)) {
        struct stat facts {};
        if (::lstat(file->path().c_str(), &facts) == 0 && std::to_string(facts.st_ino) == mapping.inode) {
            name = file->path();
        }
    }
    return !name.empty() && name.find("/sem.mp-") == std::string::npos;
}

// Notes through what another process could wake a thread that waits for a lock. A futex's flag alone does not tell,
// because pthread_join() uses a shared futex in private memory.
void add_shared_object(pid_t pid, const SystemCall& call, core::ThreadSnapshot& thread) {
    if (thread.wait == WaitKind::kLock && call.reads_or_writes()) {
        const bool reads = call.is(SYS_read) || call.is(SYS_readv);
        thread.shared_object =
            os::descriptor_target(thread.id, static_cast<int>(call.argument(0))) + (reads ? "w" : "r");
    } else if (thread.wait == WaitKind::kLock && call.waits_at_shared_futex()) {
        for (const stacks::Mapping& mapping : stacks::mappings_of(pid, 's')) {
            if (mapping.begin <= call.argument(0) && call.argument(0) < mapping.end) {
                thread.shared_object = object_name(mapping);
                thread.wait = can_be_opened(pid, mapping) ? WaitKind::kShared : thread.wait;
            }
        }
    }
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
        const SystemCall call(stacks::read_system_call(pid, id));
        if (const std::optional<os::ProcessFacts> facts = os::read_thread(pid, id)) {
            process.threads.push_back({id, facts->command, wait_of_thread(*facts, call, worker)});
            add_shared_object(pid, call, process.threads.back());
            if (call.is_blocked()) {
                by_stack_pointer[call.registers().values[stacks::Registers::kStackPointer]] = &process.threads.back();
            }
        }
    }
    const auto python = process.threads.empty() ? std::nullopt : stacks::PythonProcess::open(pid);
    for (stacks::PythonThread& thread :
         python ? python->threads(kFramesToThreadStart) : std::vector<stacks::PythonThread>()) {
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

// The permissions of a descriptor's link in /proc tell which end of a pipe it is.
std::set<std::string> objects_held_by(pid_t pid, const std::set<std::string>& objects) {
    const auto wants = [&objects](std::string_view prefix) {
        return std::ranges::any_of(objects, [prefix](const std::string& one) { return one.starts_with(prefix); });
    };
    std::set<std::string> held;
    for (const stacks::Mapping& mapping :
         wants("memory") ? stacks::mappings_of(pid, 's') : std::vector<stacks::Mapping>()) {
        held.insert(object_name(mapping));
    }
    for (const auto& [fd, target] : wants("pipe:") ? os::descriptor_targets(pid) : std::map<int, std::string>()) {
        struct stat link {};
        if (wants(target) &&
            ::lstat(("/proc/" + std::to_string(pid) + "/fd/" + std::to_string(fd)).c_str(), &link) == 0) {
            held.insert((link.st_mode & S_IRUSR) != 0 ? target + "r" : "");
            held.insert((link.st_mode & S_IWUSR) != 0 ? target + "w" : "");
        }
    }
    std::erase_if(held, [&objects](const std::string& one) { return !objects.contains(one); });
    return held;
}

}  // namespace ddl::run
