// Interprets the signals of batch systems that have their own way of stopping a job, such as LSF and Grid Engine.
//
// SignalPolicy and Starter each own an instance, and pass a signal to it before they pass it to core::StopSignals. This
// class does no I/O.
#pragma once

#include <csignal>
#include <cstdint>
#include <utility>

#include "plan/launch_plan.hpp"

namespace ddl::core {

class PlatformSignals {
public:
    enum class Meaning : std::uint8_t {
        kAsUsual,
        // The SIGTERM that LSF sends after its SIGINT. It is no second request to stop, so workers may go on saving.
        kReminder,
        // The SIGUSR2 by which Grid Engine warns that it is about to kill the job.
        kKillWarning,
    };

    explicit PlatformSignals(plan::PlatformStop stop) : stop_(stop) {
    }

    [[nodiscard]] Meaning next(int signal) {
        if (stop_ == plan::PlatformStop::kUsr2 && signal == SIGUSR2) {
            return Meaning::kKillWarning;
        }
        interrupted_ = interrupted_ || (stop_ == plan::PlatformStop::kInterruptThenTerm && signal == SIGINT);
        return signal == SIGTERM && std::exchange(interrupted_, false) ? Meaning::kReminder : Meaning::kAsUsual;
    }

private:
    plan::PlatformStop stop_;
    bool interrupted_ = false;
};

}  // namespace ddl::core
