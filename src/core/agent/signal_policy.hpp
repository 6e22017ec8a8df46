// Decides what a signal to the agent's process means. It interprets each signal before core::Agent gets it, and also
// the signals that arrive after core::Agent has finished.
//
// run::Driver owns this class and carries out its decisions. The class does no I/O.
#pragma once

#include <functional>

#include "core/agent/platform_signals.hpp"
#include "core/agent/stop_signals.hpp"

namespace ddl::core {

class SignalPolicy {
public:
    struct Decision {
        // The signal to act on, which may differ from the one received.
        int signal = 0;
        // If true, the signal is only forwarded to the workers that have a handler for it, and has no other effect.
        bool is_for_catchers = false;
        bool is_impatient = false;
        std::string warning{};
    };

    explicit SignalPolicy(const plan::LaunchPlan& plan) : plan_(plan), platform_(plan.platform.stop) {
    }

    // Interprets a signal that has just arrived. `is_caught` tells whether any worker has a handler for the signal.
    [[nodiscard]] Decision decide(int signal, const std::function<bool()>& is_caught, Instant now);
    // Whether the signal is a new request to stop. Once the job is over there is nothing left to save, so such a
    // request ends all waiting. A mere duplicate of the signal that ended the job is not a new request.
    [[nodiscard]] bool is_impatient(int signal, Instant now);
    // Returns the signal that a byte from the starter stands for. The starter is the ddlaunch process that started this
    // agent, and forwards its signals as bytes (wire/starter_job.hpp).
    [[nodiscard]] int signal_of_starter(char byte) const;
    [[nodiscard]] bool is_stopping() const {
        return stops_.any();
    }

private:
    const plan::LaunchPlan& plan_;
    PlatformSignals platform_;
    StopSignals stops_;
};

}  // namespace ddl::core
