// Decides when a running round ends for `ddlaunch restart`. This class is part of a running round, and does no I/O.
//
// The ranks are asked to agree on a step and to save there. The round ends when they have passed that step, or cannot
// agree on one. The wait is limited to the shutdown timeout plus the time for the steps that the ranks still need. If
// the steps have already stalled, no further steps are expected, and the limit counts from the last step. A second
// request ends the wait at once.
#pragma once

#include <optional>
#include <string>
#include <utility>

#include "core/rounds/checkpoint.hpp"
#include "wire/job_status.hpp"

namespace ddl::core {

class PlannedRestart {
public:
    void request(Job& job, Checkpoint& checkpoint, std::string why, const std::optional<wire::Standstill>& standstill);
    // Ends the round without a snapshot, as a worker may ask.
    void request_at_once(Instant now, std::string why) {
        limit_ = now;
        why_ = std::move(why);
        is_by_worker_ = true;
    }
    void on_report(Job& job, Checkpoint& checkpoint, const wire::StepReport& report);

    // Returns the reason if the round is to end now.
    [[nodiscard]] std::optional<std::string> due(Instant now, const Checkpoint& checkpoint) const;
    [[nodiscard]] bool is_requested() const {
        return limit_.has_value();
    }
    // Whether the user has been told the reason already, in the answer to `ddlaunch restart`.
    [[nodiscard]] bool is_announced(const Checkpoint& checkpoint) const {
        return !is_by_worker_ && !checkpoint.is_under_way();
    }
    [[nodiscard]] std::optional<Instant> next_deadline() const {
        return limit_;
    }

private:
    std::string why_;
    std::optional<Instant> limit_;
    bool expects_steps_ = false;
    bool is_by_worker_ = false;
};

}  // namespace ddl::core
