// Handles a node's wait during an interruption, in which the coordinator does not answer or grants no lease.
//
// This class is part of core::Agent. Workers are paused while the node has no lease. They continue when the same
// session grants a lease again, which is safe because a coordinator that had ended the round would have sent Stop
// first. The workers of the job's final round are not paused. This class keeps the deadlines and informs the user. The
// agent decides what to do when a deadline has passed.
#pragma once

#include "core/agent/agent_context.hpp"

namespace ddl::core {

class Interruption {
public:
    [[nodiscard]] static bool is_tolerated(const AgentContext& context) {
        return context.settings.terms.interruption > Duration::zero();
    }

    void begin_round(const AgentContext& context, bool is_final) {
        final_ = is_final && is_tolerated(context);
    }
    // Call it when all workers of the round have exited.
    void end_round(AgentContext& context);

    // Call it when the coordinator has not answered for a whole lease timeout.
    void on_silence(AgentContext& context);
    // Call it for each message from the coordinator. Returns whether the message ends a period of silence.
    bool on_answer(AgentContext& context);
    void on_session_down();
    void on_lease_over(AgentContext& context);
    // Call it when the coordinator has granted a lease that is still valid.
    void on_lease(AgentContext& context);

    [[nodiscard]] bool in_final_round() const {
        return final_;
    }
    [[nodiscard]] bool is_silent() const {
        return silent_since_.has_value();
    }
    [[nodiscard]] bool has_paused() const {
        return unleased_ && !final_;
    }
    // Returns how long the coordinator has been silent. The result is valid only while is_silent() is true.
    [[nodiscard]] Duration silence(const AgentContext& context) const;

    [[nodiscard]] bool is_silence_over_limit(const AgentContext& context) const;
    // Returns true once, when the node has waited too long for a new lease. The workers stay paused.
    [[nodiscard]] bool gives_up_on_lease(const AgentContext& context);
    [[nodiscard]] std::optional<Instant> next_deadline(const AgentContext& context) const;

private:
    [[nodiscard]] Duration limit(const AgentContext& context) const;
    void announce(AgentContext& context, const std::string& text);
    void announce_end(AgentContext& context, const std::string& consequence);

    bool final_ = false;
    bool unleased_ = false;
    bool announced_ = false;
    // When the silence was noticed, which is one lease timeout after it began.
    std::optional<Instant> silent_since_;
    std::optional<Instant> lease_due_;
};

}  // namespace ddl::core
