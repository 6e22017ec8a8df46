#include "core/agent/signal_policy.hpp"

#include <algorithm>

#include "base/text.hpp"
#include "wire/starter_job.hpp"

namespace ddl::core {

SignalPolicy::Decision SignalPolicy::decide(int signal, const std::function<bool()>& is_caught, Instant now) {
    const plan::Supervision& typed = plan_.supervision;
    Decision decision{signal};
    // Under Slurm, either of these may be the advance signal that the program has asked for.
    if ((signal == SIGALRM || signal == SIGPWR) &&
        std::ranges::count(typed.signals, signal) + std::ranges::count(typed.forward_signals, signal) == 0 &&
        !(plan_.platform.is_slurm && is_caught())) {
        decision = {.signal = SIGTERM, .warning = signal_name(signal) + ": treating it as SIGTERM"};
    }
    const PlatformSignals::Meaning meaning = platform_.next(decision.signal);
    if (meaning == PlatformSignals::Meaning::kKillWarning && !is_caught()) {
        decision.signal = SIGTERM;
        decision.warning = is_stopping() ? ""
                                         : signal_name(signal) + ": " + plan_.platform.name +
                                               " will kill the job; treating it as SIGTERM";
    }
    decision.is_for_catchers = meaning == PlatformSignals::Meaning::kReminder;
    decision.is_impatient = !decision.is_for_catchers && is_impatient(decision.signal, now);
    return decision;
}

bool SignalPolicy::is_impatient(int signal, Instant now) {
    const bool stops =
        signal != SIGCHLD && signal != SIGWINCH && std::ranges::count(plan_.supervision.forward_signals, signal) == 0;
    return stops && stops_.next(signal, now) != StopSignals::Meaning::kNothingNew && signal != SIGHUP;
}

int SignalPolicy::signal_of_starter(char byte) const {
    if (byte == wire::kWarningByte && plan_.platform.stop == plan::PlatformStop::kUsr2) {
        return SIGUSR2;
    }
    return byte == wire::kInterruptByte ? SIGINT : SIGTERM;
}

}  // namespace ddl::core
