#include "stacks/system_call.hpp"

#include <linux/futex.h>
#include <sys/socket.h>
#include <sys/syscall.h>

#include <algorithm>
#include <cstdlib>

#include "base/text.hpp"
#include "os/process_counters.hpp"
#include "os/procfs.hpp"

namespace ddl::stacks {
namespace {

// Newer architectures, such as aarch64, lack pause, poll, select and epoll_wait, and have only their successors.
#if defined(__x86_64__)
constexpr long kPauseCall = SYS_pause;
constexpr long kPollCall = SYS_poll;
constexpr long kSelectCall = SYS_select;
constexpr long kEpollCall = SYS_epoll_wait;
#else
constexpr long kPauseCall = SYS_rt_sigsuspend;
constexpr long kPollCall = SYS_ppoll;
constexpr long kSelectCall = SYS_pselect6;
constexpr long kEpollCall = SYS_epoll_pwait;
#endif

}  // namespace

std::string read_system_call(pid_t pid, pid_t thread) {
    return os::read_whole("/proc/" + std::to_string(pid) + "/task/" + std::to_string(thread) + "/syscall").value_or("");
}

bool waits_for_file_system(pid_t pid, pid_t thread) {
    const std::string text = read_system_call(pid, thread);
    const SystemCall call(text);
    if (call.is_any({SYS_read, SYS_readv, SYS_pread64, SYS_preadv})) {
        const std::string target = os::descriptor_target(pid, static_cast<int>(call.argument(0)));
        return target.starts_with('/') && !starts_with_any(target, {"/dev/", "/proc/", "/sys/"}) &&
               os::read_wait_channel(thread).find("pipe") == std::string::npos;
    }
#if defined(__x86_64__)
    if (call.is_any({SYS_stat, SYS_lstat, SYS_access, SYS_open, SYS_readlink})) {
        return true;
    }
#endif
    const bool is_in_page_fault = text.starts_with("-1 ") && !text.starts_with("-1 0x0 ");  // A zombie has no stack.
    return is_in_page_fault || call.is_any({SYS_newfstatat, SYS_statx, SYS_fstat, SYS_faccessat, SYS_openat,
                                            SYS_readlinkat, SYS_getdents64});
}

SystemCall::SystemCall(std::string_view text) : is_running_(text.starts_with("running")) {
    for (const std::string_view number : split(trim(text), ' ')) {
        numbers_.push_back(std::strtoull(std::string(number).c_str(), nullptr, 0));
    }
}

bool SystemCall::is(long number) const {
    constexpr std::size_t kNumbersOfACall = 9;
    return numbers_.size() == kNumbersOfACall && static_cast<long>(numbers_[0]) == number;
}

bool SystemCall::is_any(std::initializer_list<long> numbers) const {
    return std::ranges::any_of(numbers, [this](long number) { return is(number); });
}

Registers SystemCall::registers() const {
    Registers known{.pc = numbers_.back(), .is_complete = false};
    known.values[Registers::kStackPointer] = numbers_.at(numbers_.size() - 2);
    return known;
}

bool SystemCall::polls() const {
    return is_any({kPollCall, kSelectCall, SYS_ppoll, SYS_pselect6});
}

bool SystemCall::transfers_all() const {
    return is_any({SYS_write, SYS_writev, SYS_sendto, SYS_sendmsg, SYS_sendfile, SYS_splice}) ||
           (is(SYS_recvfrom) && !resumes_unchanged()) || (is(SYS_recvmsg) && (argument(2) & MSG_WAITALL) != 0);
}

bool SystemCall::only_waits() const {
    return polls() || is_any({kPauseCall, SYS_rt_sigsuspend, SYS_futex, SYS_nanosleep, SYS_clock_nanosleep,
                              SYS_restart_syscall, SYS_wait4, SYS_waitid});
}

bool SystemCall::resumes_unchanged() const {
    const bool is_outside_calls = numbers_.size() <= 3;
    return is_outside_calls || only_waits() ||
           is_any({SYS_openat, SYS_flock, SYS_fcntl, SYS_read, SYS_readv, SYS_accept, SYS_accept4, SYS_connect}) ||
           (is(SYS_recvfrom) && (argument(3) & MSG_WAITALL) == 0);
}

// Every operation of futex(2) that sleeps has its timeout in argument 3.
bool SystemCall::waits_without_timeout() const {
    return (is(SYS_futex) && argument(3) == 0) || is_any({SYS_wait4, SYS_waitid});
}

bool SystemCall::waits_at_shared_futex() const {
    return is(SYS_futex) && (argument(1) & FUTEX_PRIVATE_FLAG) == 0;
}

// Python before 3.11 sleeps in a select(2) without descriptors.
bool SystemCall::sleeps_for_a_time() const {
    return is_any({SYS_nanosleep, SYS_clock_nanosleep}) || (is(SYS_futex) && argument(3) != 0) ||
           (is_any({kSelectCall, SYS_pselect6}) && argument(0) == 0);
}

// Where the kernel lacks pause(2), glibc calls ppoll(2) without descriptors and without a timeout.
bool SystemCall::waits_for_signal() const {
    return is_any({kPauseCall, SYS_rt_sigsuspend, SYS_rt_sigtimedwait}) ||
           (is(SYS_ppoll) && argument(1) == 0 && argument(2) == 0);
}

bool SystemCall::reads_or_writes() const {
    return is_any({SYS_read, SYS_readv, SYS_write, SYS_writev});
}

bool SystemCall::waits_for_sockets() const {
    return polls() || is_any({kEpollCall, SYS_epoll_pwait, SYS_recvfrom, SYS_recvmsg, SYS_sendto, SYS_sendmsg,
                              SYS_accept, SYS_accept4, SYS_connect});
}

}  // namespace ddl::stacks
