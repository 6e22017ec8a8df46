#include "stacks/traced_threads.hpp"

#include <elf.h>
#include <sys/ptrace.h>
#include <sys/syscall.h>
#include <sys/uio.h>
#include <sys/wait.h>

#include <algorithm>
#include <cerrno>

#include "os/clock.hpp"
#include "os/fd.hpp"
#include "os/process.hpp"
#include "os/procfs.hpp"
#include "stacks/crash_record.hpp"

namespace ddl::stacks {
namespace {

constexpr long kFollowAll = PTRACE_O_TRACECLONE | PTRACE_O_TRACEFORK | PTRACE_O_TRACEVFORK;

bool transfer_registers(__ptrace_request request, pid_t thread, user_regs_struct& registers) {
    iovec bytes{&registers, sizeof registers};
    return ::ptrace(request, thread, long{NT_PRSTATUS}, &bytes) == 0;
}

// Makes a system call restart that our stop has interrupted. Calls such as epoll_wait() would fail with EINTR after a
// stop (signal(7)). With the kernel's internal code ERESTARTNOHAND they restart instead, unless a signal handler runs.
// This works only on x86-64; on other architectures the kernel decides before the stop.
void restart_interrupted_call([[maybe_unused]] pid_t thread) {
#if defined(__x86_64__)
    constexpr long kRestartUnlessHandled = -514;
    user_regs_struct registers{};
    if (transfer_registers(PTRACE_GETREGSET, thread, registers) && static_cast<long>(registers.orig_rax) >= 0 &&
        registers.orig_rax != SYS_close && static_cast<long>(registers.rax) == -EINTR) {
        registers.rax = static_cast<std::uint64_t>(kRestartUnlessHandled);
        transfer_registers(PTRACE_SETREGSET, thread, registers);
    }
#endif
}

void wait_for_event(Duration limit) {
    sigset_t child;
    ::sigemptyset(&child);
    ::sigaddset(&child, SIGCHLD);
    const timespec time{limit / std::chrono::seconds(1), (limit % std::chrono::seconds(1)).count()};
    ::sigtimedwait(&child, nullptr, &time);
}

}  // namespace

int TracedThreads::while_stopped(pid_t thread, Duration limit, const std::function<void(const Registers&)>& visit) {
    const auto interrupt = [thread] {
        return ::ptrace(PTRACE_INTERRUPT, thread, 0L, 0L) == 0;
    };
    if (!interrupt() && (::ptrace(PTRACE_SEIZE, thread, 0L, 0L) != 0 || !interrupt())) {
        return errno;
    }
    int status = 0;
    pid_t found = 0;
    for (const Instant deadline = os::now() + limit; (found = ::waitpid(thread, &status, WNOHANG | __WALL)) == 0;) {
        const Duration left = deadline - os::now();
        if (left <= Duration::zero()) {
            return ETIMEDOUT;  // handle_events() releases the thread once it has stopped
        }
        wait_for_event(left);
    }
    user_regs_struct registers{};
    const bool is_there = found > 0 && WIFSTOPPED(status) && transfer_registers(PTRACE_GETREGSET, thread, registers);
    if (is_there) {
        visit(registers_of(registers));
    }
    if (found > 0) {
        resume(thread, status);
    }
    return is_there ? 0 : ESRCH;
}

int TracedThreads::follow(pid_t pid, int record) {
    if (::ptrace(PTRACE_SEIZE, pid, 0L, kFollowAll) != 0) {
        return errno;
    }
    records_[pid] = record;
    return 0;
}

bool TracedThreads::handle_events() {
    int status = 0;
    for (pid_t thread = 0; (thread = ::waitpid(-1, &status, WNOHANG | __WALL)) > 0;) {
        resume(thread, status);
    }
    std::erase_if(suspended_, [](pid_t thread) {
        const bool is_suspended = os::is_stopped(thread);
        if (!is_suspended) {
            ::ptrace(PTRACE_SEIZE, thread, 0L, kFollowAll);
        }
        return !is_suspended;
    });
    return !suspended_.empty();
}

void TracedThreads::resume(pid_t thread, int status) {
    if (!WIFSTOPPED(status)) {
        records_.erase(thread);
        return;
    }
    const int event = status >> 16;
    const int signal = WSTOPSIG(status);
    const bool is_group_stop = event == PTRACE_EVENT_STOP && signal != SIGTRAP;
    if (event == PTRACE_EVENT_STOP && !is_group_stop) {
        restart_interrupted_call(thread);
    } else if (event == 0 && std::ranges::count(kCrashSignals, signal) > 0) {
        record_crash(thread, signal);
    }
    const bool stays = !records_.empty() && !is_group_stop;
    ::ptrace(stays ? PTRACE_CONT : PTRACE_DETACH, thread, 0L, long{event == 0 ? signal : 0});
    if (!records_.empty() && is_group_stop) {
        suspended_.insert(thread);
    }
}

// Writes the crash record for a thread that has received a crash signal. A signal that has a handler is skipped,
// because it may not be a crash. If it is one, the handler will raise the signal again.
void TracedThreads::record_crash(pid_t thread, int signal) const {
    const pid_t pid = os::read_activity(thread).value_or(os::ThreadActivity()).process;
    pid_t worker = pid;
    while (worker > 1 && !records_.contains(worker)) {
        worker = os::read_process(worker).value_or(os::ProcessFacts()).parent;
    }
    user_regs_struct registers{};
    if (worker <= 1 || os::catches(thread, signal) || !transfer_registers(PTRACE_GETREGSET, thread, registers)) {
        return;
    }
    const auto open = [](pid_t owner, const std::string& name, int flags) {
        return os::Fd(::open(("/proc/" + std::to_string(owner) + name).c_str(), flags | O_CLOEXEC));
    };
    const os::Fd file = open(::getppid(), "/fd/" + std::to_string(records_.at(worker)), O_WRONLY | O_TRUNC);
    const os::Fd memory = open(thread, "/mem", O_RDONLY);
    write_crash_record(file.get(), {pid, thread, registers_of(registers), signal},
                       open(thread, "/maps", O_RDONLY).get(), [&](std::uint64_t address) {
                           std::array<char, kCrashPageBytes> page{};
                           return ::pread(memory.get(), page.data(), page.size(), static_cast<off_t>(address)) > 0 &&
                                  ::write(file.get(), page.data(), page.size()) > 0;
                       });
}

}  // namespace ddl::stacks
