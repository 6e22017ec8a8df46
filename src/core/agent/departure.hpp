// Decides how long a node that was told to leave stays, although it has no workers any more.
//
// A part of core::Agent, without I/O. A node whose workers have all finished puts off leaving, so that it reports the
// same verdict as the other nodes. After SIGTERM or a drain, a node that has left stays connected to the job, without a
// vote or a rank, and serves its parts of the snapshots until a later round holds all that it needs. It also stays
// while the whole job may be stopping, for the sake of the verdict. A further signal ends each of these waits.
#pragma once

#include <cstdint>
#include <optional>

#include "core/agent/agent_context.hpp"

namespace ddl::core {

// No scheduler kills a drained node, so it can wait for a program that takes long to start.
inline constexpr Duration kLongestDrain = std::chrono::minutes(30);

class Departure {
public:
    // Records the first stop signal. `grace` is the time after which a scheduler may kill this node.
    void on_signal(const AgentContext& context, const SignalCame& event, Duration grace);
    void stop_waiting() {
        until_.reset();
    }
    [[nodiscard]] bool job_stops() const {
        return signal_.job_stops;
    }

    void await_verdict() {
        awaits_verdict_ = true;
    }
    [[nodiscard]] bool awaits_verdict() const {
        return awaits_verdict_;
    }
    [[nodiscard]] bool is_verdict_overdue(const AgentContext& context) const;
    // Returns the signal that await_verdict() has put off, or 0 if there is none.
    [[nodiscard]] int take_put_off_signal();

    // Call it when the workers have ended. Returns whether the node stays. `last` is its last round.
    [[nodiscard]] bool begin_stay(const AgentContext& context, Generation last);
    // Returns whether the node stays any longer, and tells the user why it waits or has given up.
    [[nodiscard]] bool goes_on_staying(AgentContext& context);
    // Whether the job has trainings that have not resumed without this node.
    [[nodiscard]] bool are_parts_needed(Generation last) const {
        return holding_round_ && *holding_round_ <= last.number();
    }

    void on_snapshots_held(const SnapshotsHeld& event) {
        holding_round_ = event.generation;
    }
    void on_lease(const wire::Lease& lease) {
        round_ends_ = lease.round_ends;
    }
    void on_lack_of_nodes();
    void on_welcome() {
        search_until_.reset();
    }
    void on_coordinator_lost(const AgentContext& context);

    [[nodiscard]] std::optional<Instant> next_deadline() const;

private:
    [[nodiscard]] bool is_drain() const {
        return !signal_.request.empty() && !signal_.job_stops;
    }
    [[nodiscard]] bool has_reason_to_stay() const;

    SignalCame signal_;
    std::optional<Instant> until_;
    bool awaits_verdict_ = false;
    std::optional<std::uint64_t> holding_round_;

    // The node's last round. It is unset until the stay begins.
    std::optional<Generation> last_round_;
    // Until this time, the other nodes may still get the same signal.
    std::optional<Instant> others_follow_by_;
    std::optional<Instant> search_until_;
    std::optional<Instant> say_at_;
    bool round_ends_ = false;
};

}  // namespace ddl::core
