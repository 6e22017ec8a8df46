#include "core/agent/held_exits.hpp"

#include <algorithm>
#include <csignal>
#include <utility>

#include "core/rounds/restart_policy.hpp"

namespace ddl::core {
namespace {

constexpr auto kHoldAfterStopSignal = std::chrono::milliseconds(500);
// This delays the end of every round under Slurm, and has to stay below kWaitForOtherCause.
constexpr auto kHoldAfterExit = std::chrono::milliseconds(150);

bool is_death_by_stop_signal(const WorkerEnded& ended) {
    const int signal = ended.signalled ? ended.status : ended.status - kExitSignalBase;
    return signal == SIGTERM || signal == SIGINT;
}

}  // namespace

bool HeldExits::hold(const AgentContext& context, const WorkerEnded& ended) {
    const bool by_signal = is_death_by_stop_signal(ended);
    if (ended.stopped || !(by_signal || (context.settings.is_under_slurm && !ended.signalled))) {
        return false;
    }
    held_.push_back({ended, context.now, context.now + (by_signal ? kHoldAfterStopSignal : kHoldAfterExit)});
    return true;
}

std::vector<WorkerEnded> HeldExits::release(Instant now) {
    std::vector<WorkerEnded> ends;
    for (Held& held : std::exchange(held_, {})) {
        held.ended.dying += now - held.since;
        if (held.ended.error_age) {
            *held.ended.error_age += now - held.since;
        }
        ends.push_back(std::move(held.ended));
    }
    return ends;
}

std::vector<WorkerEnded> HeldExits::release_as_stopped(Instant now) {
    std::vector<WorkerEnded> ends = release(now);
    for (WorkerEnded& ended : ends) {
        ended.stopped = true;
        ended.error_age.reset();
    }
    return ends;
}

HeldExits::Meaning HeldExits::meaning_during_stop(SignalHandler handler) const {
    const auto has_finished = [handler](const Held& held) {
        return !held.ended.signalled && held.ended.status == 0 && handler != SignalHandler::kProgram;
    };
    const auto is_wrapper = [handler](const Held& held) {
        return held.ended.signalled && held.ended.status == SIGTERM && handler == SignalHandler::kLibrary;
    };
    if (std::ranges::all_of(held_, has_finished)) {
        return Meaning::kFinished;
    }
    return std::ranges::all_of(held_, is_wrapper) ? Meaning::kWrappersDied : Meaning::kStopped;
}

std::optional<Instant> HeldExits::next_deadline() const {
    return held_.empty() ? std::nullopt : std::optional(std::ranges::min(held_, {}, &Held::until).until);
}

}  // namespace ddl::core
