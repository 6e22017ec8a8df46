#include "os/helper_process.hpp"

#include <fcntl.h>
#include <poll.h>
#include <sys/wait.h>
#include <unistd.h>

#include <csignal>

#include "os/kernel.hpp"

namespace ddl::os {

pid_t fork_helper() {
    sigset_t all;
    sigset_t before;
    sigfillset(&all);
    ::pthread_sigmask(SIG_SETMASK, &all, &before);
    const pid_t pid = ::fork();
    if (pid != 0) {
        ::pthread_sigmask(SIG_SETMASK, &before, nullptr);  // leaves errno alone
    }
    return pid;
}

// `fd` goes to its place first: it may be any descriptor, one of 0, 1, 2 included.
Fd keep_only(Fd fd) {
    constexpr int kPlace = 3;
    if (fd.get() != kPlace) {
        ::dup2(fd.get(), kPlace);
    }
    static_cast<void>(fd.release());
    close_from(kPlace + 1);
    const int nowhere = ::open("/dev/null", O_RDWR);
    for (int standard = 0; standard < kPlace; ++standard) {
        if (::dup2(nowhere, standard) < 0) {
            ::close(standard);
        }
    }
    if (nowhere > kPlace) {
        ::close(nowhere);
    }
    return Fd(kPlace);
}

void await_helper(pid_t pid, const Fd& pidfd, OnTimeout on_timeout) {
    constexpr int kLimitMilliseconds = 1000;
    pollfd ended{pidfd.get(), POLLIN, 0};
    if (::poll(&ended, 1, kLimitMilliseconds) <= 0 && on_timeout == OnTimeout::kKill) {
        ::kill(pid, SIGKILL);
        ::poll(&ended, 1, kLimitMilliseconds);
    }
    ::waitpid(pid, nullptr, WNOHANG);  // must not block: it may have been reaped as an orphan, and its pid used again
}

}  // namespace ddl::os
