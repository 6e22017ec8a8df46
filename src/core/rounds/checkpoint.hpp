// Makes all ranks write a checkpoint after the same step, before a round ends as planned.
//
// This class is part of a running round. It sends the orders of a StepAgreement to the round's nodes, and tells them
// when the checkpoint has succeeded or failed. Requests that overlap share one checkpoint.
#pragma once

#include <cstdint>
#include <optional>

#include "core/rounds/job.hpp"
#include "core/rounds/step_agreement.hpp"

namespace ddl::core {

class Checkpoint {
public:
    enum class Outcome : std::uint8_t { kNone, kWritten, kFailed };

    // Asks all ranks for a checkpoint. The round ends at `until` even if none has been written.
    void request(Job& job, Instant until);
    // Requests a checkpoint for the coordinator's own node, which has no workers in this round but waits for the
    // checkpoint before it leaves.
    void request_for_idle_node(Job& job, Instant until);
    // Tells the coordinator's idle node to stop waiting, because the checkpoint is over or the round ends without one.
    void release_idle_node(Job& job);
    // Requests a checkpoint for `ddlaunch restart`, which rehearses a stop. A further call replaces the time limit.
    void rehearse(Job& job, Instant until);
    [[nodiscard]] Outcome on_report(Job& job, PeerId id, const wire::StepReport& report);
    // Handles a worker's report that it has written a checkpoint, whether or not one was requested.
    [[nodiscard]] Outcome on_written(Job& job);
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
