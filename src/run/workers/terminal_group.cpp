#include "run/workers/terminal_group.hpp"

#include <poll.h>
#include <unistd.h>

#include <array>
#include <csignal>

#include "os/signals.hpp"

namespace ddl::run {
namespace {

constexpr int kHelpersTerminal = Children::kFirstKept;

void mask_signal(int how, int signal) {
    sigset_t set;
    sigemptyset(&set);
    sigaddset(&set, signal);
    ::pthread_sigmask(how, &set, nullptr);
}

void pass_terminal(int terminal, pid_t from, pid_t to) {
    if (::tcgetpgrp(terminal) == from) {
        ::tcsetpgrp(terminal, to);
    }
}

bool has_terminal(pid_t group) {
    return ::tcgetpgrp(kHelpersTerminal) == group;
}

void relay_signal(const os::CaughtSignal& signal, pid_t other_group, bool is_with_worker) {
    const pid_t own_group = ::getpgrp();
    if (signal.number == SIGTTIN || signal.number == SIGTTOU) {
        pass_terminal(kHelpersTerminal, other_group, own_group);
        if (has_terminal(own_group)) {
            ::killpg(own_group, SIGCONT);
        } else if (is_with_worker) {  // the job is in the background, and its shell must see it stop
            ::killpg(other_group, SIGTSTP);
        }
    } else if (signal.reached_group || (signal.number == SIGTSTP && has_terminal(own_group)) ||
               (signal.number == SIGCONT && !is_with_worker)) {
        ::killpg(other_group, signal.number);
    }
    // The kernel does not stop a group that no shell could continue, as under `ssh -t`. So the worker stays stopped
    // only as long as this helper does.
    if (signal.number == SIGTSTP && !is_with_worker && (has_terminal(own_group) || has_terminal(other_group))) {
        ::raise(SIGTSTP);
        mask_signal(SIG_UNBLOCK, SIGTSTP);
        mask_signal(SIG_BLOCK, SIGTSTP);
        ::killpg(other_group, SIGCONT);
    }
}

Result<Helper> start_signal_relay(Children& children, pid_t other_group, bool is_with_worker) {
    const auto relay = [other_group, is_with_worker](const os::Fd& agent) {
        auto signals = os::SignalSource::open({SIGINT, SIGQUIT, SIGHUP, SIGWINCH, SIGTSTP, SIGCONT, SIGTTIN, SIGTTOU});
        std::array<pollfd, 2> ready{{{agent.get(), POLLIN, 0}, {signals ? signals->fd() : -1, POLLIN, 0}}};
        while (signals && ready[0].revents == 0) {
            ::poll(ready.data(), ready.size(), -1);
            while (const std::optional<os::CaughtSignal> signal = signals->next()) {
                relay_signal(*signal, other_group, is_with_worker);
            }
        }
        if (is_with_worker) {  // the agent may have been killed
            pass_terminal(kHelpersTerminal, ::getpgrp(), other_group);
        }
    };
    return children.fork("ddl-terminal", relay, nullptr, {STDIN_FILENO});
}

}  // namespace

Result<std::unique_ptr<TerminalGroup>> TerminalGroup::open(Children& children) {
    Result<Helper> first = start_signal_relay(children, ::getpgrp(), true);
    Result<Helper> second =
        first ? start_signal_relay(children, first->process->pid(), false) : unexpected(first.error());
    if (!second) {
        return fail("cannot share the terminal with the worker: " + second.error().message);
    }
    auto group = std::make_unique<TerminalGroup>();
    group->with_worker_ = std::move(*first);
    group->with_launcher_ = std::move(*second);
    ::setpgid(group->id(), group->id());
    mask_signal(SIG_BLOCK, SIGTTIN);
    mask_signal(SIG_BLOCK, SIGTTOU);
    return group;
}

TerminalGroup::~TerminalGroup() {
    pass_terminal(STDIN_FILENO, id(), ::getpgrp());
    with_worker_.socket.reset();
    with_worker_.process->wait(std::chrono::seconds(1));  // it may have yet to pass on the Ctrl-C that ended the worker
}

}  // namespace ddl::run
