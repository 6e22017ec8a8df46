#include "os/signals.hpp"

#include <sys/signalfd.h>
#include <unistd.h>

#include <cerrno>
#include <csignal>
#include <cstring>

namespace ddl::os {
namespace {

// The kernel signals for a terminal, and only whole groups; but a hangup goes to the session's leader first, alone, and
// to the group when that has ended. A shell whose terminal is gone passes it on to the groups of its jobs.
bool reached_group(const signalfd_siginfo& info) {
    const pid_t leader = ::getsid(0);
    if (info.ssi_signo != SIGHUP) {
        return info.ssi_code == SI_KERNEL;
    }
    const bool by_shell = static_cast<pid_t>(info.ssi_pid) == leader && ::isatty(STDIN_FILENO) == 0;
    return leader != ::getpid() && (info.ssi_code == SI_KERNEL || by_shell);
}

}  // namespace

Result<SignalSource> SignalSource::open(const std::vector<int>& signals) {
    sigset_t set;
    sigemptyset(&set);
    for (const int number : signals) {
        if (sigaddset(&set, number) != 0) {
            return fail("signal " + std::to_string(number) + " does not exist");
        }
    }
    if (const int error = ::pthread_sigmask(SIG_BLOCK, &set, nullptr); error != 0) {
        return fail(std::string("cannot block signals: ") + std::strerror(error));
    }
    Fd fd(::signalfd(-1, &set, SFD_CLOEXEC | SFD_NONBLOCK));
    if (!fd) {
        return fail(std::string("cannot open a signal descriptor: ") + std::strerror(errno));
    }
    return SignalSource(std::move(fd));
}

std::optional<CaughtSignal> SignalSource::next() {
    signalfd_siginfo info{};
    ssize_t count = 0;
    do {
        count = ::read(fd_.get(), &info, sizeof info);
    } while (count < 0 && errno == EINTR);
    if (count != static_cast<ssize_t>(sizeof info)) {
        return std::nullopt;
    }
    return CaughtSignal{static_cast<int>(info.ssi_signo), reached_group(info), static_cast<int>(info.ssi_pid)};
}

}  // namespace ddl::os
