// What a signal that stops means after those that came before it.
//
// Owned by core::Agent, by SignalPolicy for the time after the job, and by commands::Starter, which passes signals on
// to agents. Pure. The second request kills at once, but not every signal is a request of its own:
//
//  - What comes within kOneRequest of the request belongs to it. Wrappers pass on what the process group gets as well
//    (tini -g, dumb-init, a batch script with a trap, scancel --full), some as another signal, in any order and up to
//    some 200 ms apart. A person who is impatient presses once more.
//  - SIGHUP is never the second: a terminal that is closed sends it twice (its shell, then the kernel), systemd sends
//    one right beside its SIGTERM, and nobody is there to be impatient.
#pragma once

#include <algorithm>
#include <csignal>
#include <cstdint>
#include <optional>

#include "base/time.hpp"

namespace ddl::core {

// A program has this long to answer Slurm's advance signal with an exit.
inline constexpr Duration kTimeToAnswerSignal = std::chrono::minutes(10);
// Workers must end this long before the time limit, so that the batch script can still requeue the job.
inline constexpr Duration kTimeForTheScript = std::chrono::seconds(10);

// The grace after a stop signal that comes with `left` to go until a scheduler's time limit. Shortly before the limit
// it is the early warning that the job has asked for, as with sbatch --signal=TERM@300, and that time is for
// saving.
[[nodiscard]] inline Duration grace_before_limit(Duration usual, Duration left) {
    constexpr Duration kEarliestWarning = std::chrono::minutes(31);  // Slurm may send it a minute early
    return left <= kEarliestWarning ? std::max(usual, left - kTimeForTheScript) : usual;
}

class StopSignals {
public:
    enum class Meaning : std::uint8_t {
        kStop,
        kNothingNew,
        kRequest,  // the first that a person may have sent; the stop has begun by a SIGHUP
        kKill
    };

    static constexpr Duration kOneRequest = std::chrono::seconds(1);

    [[nodiscard]] Meaning next(int signal, Instant now) {
        const bool first = !stopping_;
        stopping_ = true;
        if (signal == SIGHUP) {
            return first ? Meaning::kStop : Meaning::kNothingNew;
        }
        if (!requested_at_) {
            requested_at_ = now;
            return first ? Meaning::kStop : Meaning::kRequest;
        }
        return now - *requested_at_ < kOneRequest ? Meaning::kNothingNew : Meaning::kKill;
    }

    [[nodiscard]] bool any() const {
        return stopping_;
    }

private:
    bool stopping_ = false;
    std::optional<Instant> requested_at_;
};

}  // namespace ddl::core
