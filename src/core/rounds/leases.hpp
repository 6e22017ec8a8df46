// Implements the coordinator's side of leases. A lease is the time for which a node may run its workers without hearing
// from the coordinator again. This file also finds the nodes that have been silent for too long.
//
// With a lease timeout L, a node is granted at most 0.8 L, and may be replaced after L of silence. No lease outlasts
// the coordinator's own right to lead (its mandate). So a node that is cut off has paused its workers before the job
// goes on without it. A job of one node has L = 0 and no leases.
#pragma once

#include <algorithm>
#include <cstdint>
#include <map>
#include <optional>
#include <vector>

#include "base/ids.hpp"
#include "base/time.hpp"

namespace ddl::core {

// A node's lease ends this long before the job may go on without the node, because killing its workers takes time.
[[nodiscard]] constexpr Duration lease_margin(Duration timeout) {
    return timeout / 5;
}
// The coordinator checks for silent nodes at this interval.
[[nodiscard]] constexpr Duration lease_tick(Duration timeout) {
    return timeout / 10;
}
// If a timer fires later than this, the process is assumed to have been stopped or suspended.
[[nodiscard]] constexpr Duration longest_pause(Duration timeout) {
    return 3 * lease_tick(timeout);
}
// Returns how much longer a round without failures waits for a node that has been silent for the whole lease timeout.
[[nodiscard]] constexpr Duration interruption_limit(Duration interruption_timeout, bool final_round) {
    return final_round ? std::max<Duration>(interruption_timeout, std::chrono::minutes(10)) : interruption_timeout;
}

class Leases {
public:
    Leases(Duration timeout, Instant now);

    void on_message(PeerId id, Instant now);
    // Records a heartbeat, which the caller answers now with a new lease. A heartbeat that directly follows the
    // previous one confirms that the previous lease has arrived. In that case, returns when the previous lease was
    // sent.
    std::optional<Instant> on_beat(PeerId id, std::uint64_t number, Instant now);
    void forget(PeerId id);
    // Treats all nodes as just heard. Call it after this process was suspended, which made the nodes only seem silent.
    void excuse_all(Instant now);

    // Returns the length of the lease to grant to this node now. `mandate` is when the coordinator's right to lead
    // ends, or nullopt if it never ends.
    [[nodiscard]] Duration grant(PeerId id, std::optional<Instant> mandate, Instant now) const;
    [[nodiscard]] std::uint64_t last_beat(PeerId id) const;
    [[nodiscard]] std::vector<PeerId> silent(Instant now) const;
    // Whether no node's last heartbeat is known to be possibly older than half of the lease timeout.
    [[nodiscard]] bool are_fresh(Instant now) const;
    [[nodiscard]] bool are_excused(Instant now) const {
        return now < excused_until_;
    }

    // Returns true if it is time to check for silent nodes, and then schedules the next check.
    [[nodiscard]] bool tick(Instant now);
    [[nodiscard]] std::optional<Instant> next_deadline() const {
        return tick_at_;
    }

private:
    struct Holder {
        Instant heard_at{};
        std::uint64_t beat = 0;
        Instant answered_at{};
        // The last heartbeat was sent after this time, however long it then waited to be read. It is unset if unknown.
        std::optional<Instant> sent_after{};
    };

    Duration timeout_;
    std::map<PeerId, Holder> holders_;
    Instant excused_until_{};
    std::optional<Instant> tick_at_;
};

}  // namespace ddl::core
