// Decides when a running round ends for `ddlaunch restart`. Part of a running round. Pure.
//
// The round ends when the ranks have passed a planned stop, or cannot agree on one. The wait for that has the limit of
// a shutdown, plus the time for the steps that are needed. In a standstill no steps are expected, and the limit counts
// from the last one. A second request ends the wait.
#pragma once

#include <optional>
#include <string>

#include "core/rounds/checkpoint.hpp"
#include "wire/job_status.hpp"

namespace ddl::core {

class PlannedRestart {
public:
    void request(Job& job, Checkpoint& checkpoint, std::string why, const std::optional<wire::Standstill>& standstill);
    void on_report(Job& job, Checkpoint& checkpoint, const wire::StepReport& report);

    // Returns the reason if the round is to end now.
    [[nodiscard]] std::optional<std::string> due(Instant now, const Checkpoint& checkpoint) const;
    [[nodiscard]] bool is_requested() const {
        return limit_.has_value();
    }
    [[nodiscard]] std::optional<Instant> next_deadline() const {
        return limit_;
    }

private:
    std::string why_;
    std::optional<Instant> limit_;
    bool expects_steps_ = false;
};

}  // namespace ddl::core
