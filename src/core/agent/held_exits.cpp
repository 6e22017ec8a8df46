#include "core/agent/held_exits.hpp"

#include <algorithm>
#include <csignal>
#include <utility>

#include "core/agent/last_words.hpp"
#include "core/agent/raised_errors.hpp"
#include "core/rounds/restart_policy.hpp"

namespace ddl::core {
namespace {

constexpr auto kHoldAfterStopSignal = std::chrono::milliseconds(500);
// This hold is short, because it delays the end of every round under Slurm.
constexpr auto kHoldAfterExit = std::chrono::milliseconds(150);
static_assert(kHoldAfterExit < kWaitForOtherCause,
              "survivors under run_elastic would take a peer's exit for their own error");

bool is_death_by_stop_signal(const WorkerEnded& ended) {
    const int signal = ended.signalled ? ended.status : ended.status - kExitSignalBase;
    return signal == SIGTERM || signal == SIGINT;
}

// Whether the stop signal explains this exit. If the program has its own handler for the signal, any exit code may
// result. Otherwise the signal must have killed the worker or one of its data loader processes.
bool is_caused_by_stop(const WorkerEnded& ended, SignalCatcher catcher) {
    return is_death_by_stop_signal(ended) || (catcher == SignalCatcher::kProgram && !ended.signalled) ||
           has_lost_a_loader(ended.stderr_tail);
}

}  // namespace

bool HeldExits::hold(const AgentContext& context, const WorkerEnded& ended) {
    if (ended.stopped) {
        return false;
    }
    const Instant until = until_.value_or(context.now);
    if (is_death_by_stop_signal(ended)) {
        until_ = std::max(until, context.now + kHoldAfterStopSignal);
    } else if (context.settings.is_under_slurm && !ended.signalled) {
        // A program that succeeds at once must not take much longer than it does behind plain srun.
        const Duration limit = ended.status == 0 ? (context.now - started_at_) / 4 : Duration::max();
        until_ = std::max(until, context.now + std::min<Duration>(kHoldAfterExit, limit));
    }
    if (until_) {
        held_.push_back({ended, context.now});
    }
    return until_.has_value();
}

HeldExits::Meaning HeldExits::meaning(Instant now, std::optional<SignalCatcher> stop) const {
    if (!until_ || !stop) {
        return until_ && *until_ <= now ? Meaning::kOwnExits : Meaning::kUndecided;
    }
    // If ddlaunch's library catches SIGTERM, a worker that died of it was only a wrapper script. The program that the
    // script started still runs, and can take a snapshot.
    const auto is_wrapper = [&stop](const Held& held) {
        return stop == SignalCatcher::kLibrary && held.ended.signalled && held.ended.status == SIGTERM;
    };
    if (std::ranges::all_of(held_, is_wrapper)) {
        return Meaning::kUndecided;
    }
    const auto is_stopped = [&stop](const Held& held) {
        return is_caused_by_stop(held.ended, *stop);
    };
    return std::ranges::any_of(held_, is_stopped) ? Meaning::kStopped : Meaning::kOwnExits;
}

std::size_t HeldExits::exits_with_a_code() const {
    return static_cast<std::size_t>(std::ranges::count_if(
        held_, [](const Held& held) { return !held.ended.signalled && !is_death_by_stop_signal(held.ended); }));
}

std::vector<WorkerEnded> HeldExits::release(Instant now) {
    until_.reset();
    std::vector<WorkerEnded> exits;
    for (Held& held : std::exchange(held_, {})) {
        held.ended.dying += now - held.since;
        if (held.ended.error_age) {
            *held.ended.error_age += now - held.since;
        }
        exits.push_back(std::move(held.ended));
    }
    return exits;
}

std::vector<WorkerEnded> HeldExits::release_as_stopped(Instant now) {
    std::vector<WorkerEnded> exits = release(now);
    for (WorkerEnded& ended : exits) {
        ended.stopped = true;
        ended.error_age.reset();
    }
    return exits;
}

}  // namespace ddl::core
