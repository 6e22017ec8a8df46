#include "os/kernel.hpp"

#include <dirent.h>
#include <fcntl.h>
#include <pthread.h>
#include <sched.h>
#include <sys/eventfd.h>
#include <sys/resource.h>
#include <sys/syscall.h>
#include <sys/wait.h>

#include <algorithm>
#include <array>
#include <cerrno>
#include <charconv>
#include <csignal>
#include <cstddef>
#include <cstdint>
#include <cstring>
#include <memory>

namespace ddl::os {
namespace {

// These numbers come from asm-generic/unistd.h and linux/sched.h. They are the same on x86-64.
constexpr long kPidfdSendSignal = 424;
constexpr long kPidfdOpen = 434;
constexpr long kClone3 = 435;
constexpr long kCloseRange = 436;
constexpr int kClonePidfd = 0x1000;
constexpr std::uint64_t kCloneIntoCgroup = 0x200000000;

struct CloneArguments {
    std::uint64_t flags, pidfd, child_tid, parent_tid, exit_signal, stack, stack_size, tls, set_tid, set_tid_size,
        cgroup;
};

Fd open_pidfd(pid_t pid) {
    return Fd(static_cast<int>(::syscall(kPidfdOpen, pid, 0U)));
}

// Calls pidfd_open with an invalid pid. Only a kernel that has the call fails with EINVAL. An older kernel fails with
// ENOSYS, and a sandbox with ENOSYS or EPERM.
bool has_pidfds() {
    static const bool kHas = !open_pidfd(-1) && errno == EINVAL;
    return kHas;
}

struct Waiting {
    pid_t child;
    Fd ended;
};

void* wait_and_tell(void* argument) {
    const std::unique_ptr<Waiting> waiting(static_cast<Waiting*>(argument));
    siginfo_t info{};
    while (::waitid(P_PID, static_cast<id_t>(waiting->child), &info, WEXITED | WNOWAIT) != 0 && errno == EINTR) {
    }
    ::eventfd_write(waiting->ended.get(), 1);
    return nullptr;
}

Fd watch_by_thread(pid_t child) {
    Fd ended(::eventfd(0, EFD_CLOEXEC));
    if (!ended) {
        return {};
    }
    auto waiting = std::make_unique<Waiting>(Waiting{child, Fd(::fcntl(ended.get(), F_DUPFD_CLOEXEC, 0))});
    if (!waiting->ended) {
        return {};
    }
    sigset_t all;
    sigset_t before;
    sigfillset(&all);
    ::pthread_sigmask(SIG_SETMASK, &all, &before);
    pthread_t thread{};
    const int error = ::pthread_create(&thread, nullptr, wait_and_tell, waiting.get());
    ::pthread_sigmask(SIG_SETMASK, &before, nullptr);
    if (error != 0) {
        errno = error;
        return {};
    }
    static_cast<void>(waiting.release());
    ::pthread_detach(thread);
    return ended;
}

// Closes the descriptors from `first` on that /proc lists. Trying every number could take a billion calls.
bool close_listed_from(int first) {
    const Fd folder(::open("/proc/self/fd", O_RDONLY | O_DIRECTORY | O_CLOEXEC));
    std::array<char, 1024> entries{};
    long size = 0;
    while ((size = ::syscall(SYS_getdents64, folder.get(), entries.data(), entries.size())) > 0) {
        decltype(dirent64::d_reclen) length = 0;
        for (const char* entry = entries.data(); entry < entries.data() + size; entry += length) {
            std::memcpy(&length, entry + offsetof(dirent64, d_reclen), sizeof length);
            int fd = -1;
            std::from_chars(entry + offsetof(dirent64, d_name), entry + length, fd);
            if (fd >= first && fd != folder.get()) {
                ::close(fd);
            }
        }
    }
    return size == 0;
}

}  // namespace

int clone_pidfd_flag() {
    return has_pidfds() ? kClonePidfd : 0;
}

pid_t fork_into_cgroup(int cgroup, int& pidfd) {
    CloneArguments arguments{};
    arguments.flags = static_cast<std::uint64_t>(CLONE_VFORK | clone_pidfd_flag()) | kCloneIntoCgroup;
    arguments.pidfd = reinterpret_cast<std::uint64_t>(&pidfd);
    arguments.exit_signal = SIGCHLD;
    arguments.cgroup = static_cast<std::uint64_t>(cgroup);
    return static_cast<pid_t>(::syscall(kClone3, &arguments, sizeof arguments));
}

Fd watch_child(pid_t child) {
    return has_pidfds() ? open_pidfd(child) : watch_by_thread(child);
}

PinnedProcess::PinnedProcess(pid_t pid) : pid_(pid), pidfd_(open_pidfd(pid)) {
}

bool PinnedProcess::signal(int number) const {
    if (has_pidfds()) {
        return ::syscall(kPidfdSendSignal, pidfd_.get(), number, nullptr, 0U) == 0;
    }
    return pid_ > 0 && ::kill(pid_, number) == 0;
}

void close_from(int first) {
    if (::syscall(kCloseRange, first, ~0U, 0U) == 0 || close_listed_from(first)) {
        return;
    }
    rlimit limit{};
    ::getrlimit(RLIMIT_NOFILE, &limit);
    const auto end = static_cast<int>(std::min<rlim_t>(limit.rlim_cur, 65536));
    for (int fd = first; fd < end; ++fd) {
        ::close(fd);
    }
}

}  // namespace ddl::os
