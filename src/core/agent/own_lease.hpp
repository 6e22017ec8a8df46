// How long this node's workers may run without a word from the coordinator.
//
// A part of core::Agent. It sends numbered beats, one at a time. Each answer grants a time that counts from the sending
// of the beat, so a slow answer never makes a lease longer than the coordinator believes. It tells the agent when the
// coordinator is silent and when the lease has run out; what follows is the agent's to decide.
//
// `revocable`: the coordinator lives in this process, and may take back what it has granted.
#pragma once

#include "core/agent/agent_context.hpp"

namespace ddl::core {

class OwnLease {
public:
    void expect_answer(const AgentContext& context);  // within the lease timeout
    void start_beats(AgentContext& context);
    void stop_beats();  // what has been granted runs on
    void on_lease(AgentContext& context, const wire::Lease& lease, bool revocable);

    // False: the lease that comes with the assignment is over already, so another round may have replaced this one.
    [[nodiscard]] bool begin_round(const AgentContext& context, const wire::Assignment& assignment, bool revocable);
    void end_round() {
        in_round_ = false;
        fence_at_.reset();
    }
    [[nodiscard]] bool is_valid(const AgentContext& context) const {
        return granted_until_ > context.now;
    }

    void beat_if_due(AgentContext& context, bool saving, bool tearing_down);  // see wire::Beat
    // Each of these two is true once for each silence, and for each lease.
    [[nodiscard]] bool fell_silent(const AgentContext& context) {
        return context.due(silent_at_);
    }
    [[nodiscard]] bool ran_out(const AgentContext& context) {
        return context.due(fence_at_);
    }
    [[nodiscard]] std::optional<Instant> next_deadline() const {
        return earliest({beat_at_, silent_at_, fence_at_});
    }

private:
    struct SentBeat {
        std::uint64_t number = 0;
        Instant at{};
        bool answered = false;
    };
    void send_beat(AgentContext& context, bool saving = false, bool tearing_down = false);
    void take(const AgentContext& context, std::uint64_t beat, Duration limit, bool revocable);

    bool votes_ = false;  // in its last round
    bool in_round_ = false;
    SentBeat last_;
    Instant previous_sent_at_{};  // an assignment may cross the last beat on its way
    Instant granted_until_{};
    std::optional<Instant> beat_at_;
    std::optional<Instant> silent_at_;
    std::optional<Instant> fence_at_;  // while anything of a round may run
};

}  // namespace ddl::core
