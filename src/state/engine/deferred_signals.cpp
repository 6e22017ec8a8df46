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

std::atomic<pid_t> deferring_process = 0;  // a forked child inherits the handlers, but not the thread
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

// A program that blocks a signal may be waiting for it with sigwait() or a signalfd.
bool is_blocked(int signal) {
    sigset_t mask;
    return ::pthread_sigmask(SIG_SETMASK, nullptr, &mask) == 0 && ::sigismember(&mask, signal) == 1;
}

void end_process_by(int signal) {
    set_action(signal, SIG_DFL);
    ::kill(::getpid(), signal);
}

// A program's own handler may call the one that it has replaced, which then must do nothing. A forked child, such as a
// data loader, survives SIGUSR1 and SIGUSR2 with its parent.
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
    publish_deferred_signals();  // this opens the page, which a signal handler could not do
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

// An agent that awaits a snapshot sends its own SIGTERM afterwards, so until then the program may finish its work.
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
