#include "state/engine/deferred_signals.hpp"

#include <unistd.h>

#include <array>
#include <atomic>
#include <cerrno>
#include <chrono>
#include <csignal>
#include <optional>

#include "worker/agent_link.hpp"
#include "worker/deadline.hpp"
#include "worker/quiet_thread.hpp"

namespace ddl::state {
namespace {

using wire::StopPhase;

constexpr std::array kDeferredSignals{SIGTERM, SIGUSR1, SIGUSR2};
constexpr std::chrono::milliseconds kWatchInterval(50);
constexpr std::chrono::seconds kWaitForAgentsSignal(1);

// The process that installed the handlers. A forked child inherits the handlers but not the watching thread, and
// compares its pid with this value to find that out.
std::atomic<pid_t> deferring_process = 0;
std::atomic<bool> is_sigterm_pending = false;
std::atomic<std::uint32_t> caught_signals = 0;

void on_deferred_signal(int signal);

bool has_action(int signal, void (*handler)(int)) {
    struct sigaction action {};
    return ::sigaction(signal, nullptr, &action) == 0 && action.sa_handler == handler;
}

void set_action(int signal, void (*handler)(int)) {
    struct sigaction action {};
    action.sa_handler = handler;
    action.sa_flags = SA_RESTART | SA_ONSTACK;
    ::sigaction(signal, &action, nullptr);
}

// Returns whether this thread blocks the signal. The library leaves such a signal alone, because the program may be
// waiting for it with sigwait() or a signalfd.
bool is_blocked(int signal) {
    sigset_t mask;
    return ::pthread_sigmask(SIG_SETMASK, nullptr, &mask) == 0 && ::sigismember(&mask, signal) == 1;
}

void end_process_by(int signal) {
    set_action(signal, SIG_DFL);
    ::kill(::getpid(), signal);
}

// This is the library's signal handler. If the program has installed its own handler, which chains to this one, it does
// nothing. A forked child, such as a data loader, ignores SIGUSR1 and SIGUSR2 as its parent does, but ends on SIGTERM.
void on_deferred_signal(int signal) {
    const int saved_errno = errno;
    const bool is_child = ::getpid() != deferring_process;
    if (has_action(signal, on_deferred_signal) && (!is_child || signal == SIGTERM)) {
        const StopPhase phase = worker::progress_page().stop_phase;
        if (is_child || (phase != StopPhase::kRunning && phase != StopPhase::kAwaitsSnapshot)) {
            end_process_by(signal);
        } else if (signal == SIGTERM) {
            is_sigterm_pending = true;
        }
        ++caught_signals;
    }
    errno = saved_errno;
}

void publish_deferred_signals() {
    std::uint32_t signals = 0;
    for (const int signal : kDeferredSignals) {
        signals |= has_action(signal, on_deferred_signal) ? 1U << static_cast<unsigned>(signal) : 0;
    }
    worker::progress_page().deferred_signals = signals;
}

}  // namespace

std::shared_ptr<DeferredSignals> DeferredSignals::share() {
    static std::mutex mutex;
    static std::weak_ptr<DeferredSignals> shared;
    const std::lock_guard<std::mutex> lock(mutex);
    std::shared_ptr<DeferredSignals> one = deferring_process == ::getpid() ? shared.lock() : nullptr;
    if (!one) {
        shared = one = std::make_shared<DeferredSignals>();
    }
    return one;
}

std::uint32_t DeferredSignals::count() noexcept {
    return caught_signals;
}

DeferredSignals::DeferredSignals() {
    // This first call also opens the progress page, which the signal handler reads but could not safely open itself.
    publish_deferred_signals();
    deferring_process = ::getpid();
    is_sigterm_pending = false;
    thread_ = worker::start_quiet_thread([this] { watch(); });
    for (const int signal : kDeferredSignals) {
        if (has_action(signal, SIG_DFL) && !is_blocked(signal)) {
            set_action(signal, on_deferred_signal);
        }
    }
    publish_deferred_signals();
}

// A deferred SIGTERM ends the process here, unless the agent is waiting for a snapshot. In that case the agent will
// send its own SIGTERM later, and the program may finish its work until then.
DeferredSignals::~DeferredSignals() {
    {
        const std::lock_guard<std::mutex> lock(mutex_);
        is_closing_ = true;
    }
    closing_changed_.notify_one();
    thread_.join();
    for (const int signal : kDeferredSignals) {
        if (has_action(signal, on_deferred_signal)) {
            set_action(signal, SIG_DFL);
        }
    }
    publish_deferred_signals();
    if (is_sigterm_pending && worker::progress_page().stop_phase != StopPhase::kAwaitsSnapshot) {
        end_process_by(SIGTERM);
    }
}

void DeferredSignals::watch() {
    std::optional<worker::Deadline> agent_signal_deadline;
    std::unique_lock<std::mutex> lock(mutex_);
    while (!closing_changed_.wait_for(lock, kWatchInterval, [this] { return is_closing_; })) {
        publish_deferred_signals();
        if (!is_sigterm_pending) {
            continue;
        }
        if (!agent_signal_deadline) {
            agent_signal_deadline.emplace(kWaitForAgentsSignal);
        }
        const StopPhase phase = worker::progress_page().stop_phase;
        if (phase == StopPhase::kRunning ? agent_signal_deadline->passed() : phase != StopPhase::kAwaitsSnapshot) {
            end_process_by(SIGTERM);
        }
    }
}

}  // namespace ddl::state
