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

// Handles SIGTTIN and SIGTTOU, with which the kernel stops this helper's group when a member uses the terminal from the
// background. If the other group has the terminal, the helper takes it and continues its own group.
void claim_terminal(pid_t other_group, bool is_with_worker) {
    const pid_t own_group = ::getpgrp();
    pass_terminal(kHelpersTerminal, other_group, own_group);
    if (has_terminal(own_group)) {
        ::killpg(own_group, SIGCONT);
    } else if (is_with_worker) {
        // The job is in the background. Stop the launcher too, so that the shell notices.
        ::killpg(other_group, SIGTSTP);
    }
}

// Stops this process with SIGTSTP until it is continued. Returns at once in an orphaned process group, as under `ssh
// -t`: no shell could continue that group, so the kernel does not stop it.
void suspend_until_continued() {
    ::raise(SIGTSTP);
    mask_signal(SIG_UNBLOCK, SIGTSTP);
    mask_signal(SIG_BLOCK, SIGTSTP);
}

void relay_signal(const os::CaughtSignal& signal, pid_t other_group, bool is_with_worker) {
    if (signal.number == SIGTTIN || signal.number == SIGTTOU) {
        claim_terminal(other_group, is_with_worker);
        return;
    }
    const pid_t own_group = ::getpgrp();
    // Signals that the agent (this helper's parent) has sent are not forwarded back to it. If the agent leads the
    // session, a SIGHUP from it would otherwise look like a shell's.
    const bool is_from_terminal = signal.reached_group && signal.sender != ::getppid();
    const bool suspends_foreground = signal.number == SIGTSTP && has_terminal(own_group);
    const bool continues_launcher = signal.number == SIGCONT && !is_with_worker;
    if (is_from_terminal || suspends_foreground || continues_launcher) {
        ::killpg(other_group, signal.number);
    }
    const bool suspends_launcher = signal.number == SIGTSTP && !is_with_worker;
    if (suspends_launcher && (has_terminal(own_group) || has_terminal(other_group))) {
        suspend_until_continued();  // The worker stays stopped only as long as the launcher's group does.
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
        // Give the terminal back here too, because the agent cannot if it was killed.
        if (is_with_worker) {
            pass_terminal(kHelpersTerminal, ::getpgrp(), other_group);
        }
    };
    return children.fork("ddl-terminal", relay, nullptr, {STDIN_FILENO});
}

}  // namespace

Result<std::unique_ptr<TerminalGroup>> TerminalGroup::open(Children& children) {
    Result<Helper> with_worker = start_signal_relay(children, ::getpgrp(), true);
    Result<Helper> with_launcher = with_worker ? start_signal_relay(children, with_worker->process->pid(), false)
                                               : unexpected(with_worker.error());
    if (!with_launcher) {
        return fail("cannot share the terminal with the worker: " + with_launcher.error().message);
    }
    auto group = std::make_unique<TerminalGroup>();
    group->with_worker_ = std::move(*with_worker);
    group->with_launcher_ = std::move(*with_launcher);
    ::setpgid(group->id(), group->id());
    mask_signal(SIG_BLOCK, SIGTTIN);
    mask_signal(SIG_BLOCK, SIGTTOU);
    return group;
}

TerminalGroup::~TerminalGroup() {
    pass_terminal(STDIN_FILENO, id(), ::getpgrp());
    with_worker_.socket.reset();
    // Wait for the helper, which may still have to forward the Ctrl-C that ended the worker.
    with_worker_.process->wait(std::chrono::seconds(1));
}

}  // namespace ddl::run
