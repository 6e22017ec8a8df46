// Before a planned end of a round, all its ranks write a checkpoint after the same step.
//
// Part of a running round. It carries the orders of a StepAgreement to the members, and tells them when it is over.
// Requests that overlap share one checkpoint.
#pragma once

#include <cstdint>
#include <optional>

#include "core/rounds/job.hpp"
#include "core/rounds/step_agreement.hpp"

namespace ddl::core {

class Checkpoint {
public:
    enum class Outcome : std::uint8_t { kNone, kWritten, kFailed };

    void request(Job& job, Instant until);  // the round ends then in any case
    // The coordinator's own node has no workers in this round, and waits for the checkpoint before it leaves.
    void request_for_idle_node(Job& job, Instant until);
    void release_idle_node(Job& job);        // The checkpoint is over, or the round ends without it.
    void rehearse(Job& job, Instant until);  // the same for `ddlaunch restart`; a further call moves its limit
    [[nodiscard]] Outcome on_report(Job& job, PeerId id, const wire::StepReport& report);
    [[nodiscard]] Outcome on_written(Job& job);  // a worker says so, asked or not
    [[nodiscard]] Outcome on_time(Job& job);
    [[nodiscard]] bool is_under_way() const {
        return steps_.has_value();
    }
    [[nodiscard]] std::optional<Instant> next_deadline() const {
        return steps_ ? steps_->next_deadline() : std::nullopt;
    }

private:
    Outcome proceed(Job& job);
    void tell_that_it_is_over(Job& job);

    std::optional<StepAgreement> steps_;
    Instant until_{};
    std::optional<Instant> rehearsal_until_;
    bool idle_node_waits_ = false;
};

}  // namespace ddl::core
