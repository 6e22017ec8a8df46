// Decides when a forming round stops waiting for nodes and opens. The coordinator has one Gathering for each forming
// round. MIN and MAX are the job's limits on the number of nodes. The "last call" is a grace period for more nodes to
// join once MIN are ready.
//
//   fewer than MIN are ready                        wait, until the time limit ends the job
//   a survivor of the last round is missing         open when the last call is over
//   MAX are ready, or all that can be expected      open
//   else                                            open when the last call is over
#pragma once

#include <optional>
#include <string>

#include "base/time.hpp"

namespace ddl::core {

struct Turnout {
    int ready = 0;
    // The number of connected nodes, whether they are ready or not.
    int present = 0;
    int min = 1;
    int max = 1;
    // Whether nodes are missing that may still be running the last round.
    bool survivors_missing = false;
    // Whether more nodes may join that this coordinator does not know of.
    bool more_expected = false;
    // How long to wait for more nodes once `min` nodes are ready. If it is unset, the round waits for all connected
    // nodes until the time limit.
    std::optional<Duration> last_call{};
    // The last call ends early if no further node has become ready for this long.
    std::optional<Duration> lull{};
};

class Gathering {
public:
    explicit Gathering(Instant limit) : limit_(limit) {
    }

    // Keeps the round from opening before `until`. The hold ends earlier if `unless_ready` nodes are ready.
    void hold(Instant until, std::optional<int> unless_ready = std::nullopt);
    void extend(Instant limit) {
        limit_ = limit;
    }
    void note_ready(Instant now) {
        last_ready_at_ = now;
    }

    // Returns whether the round should open now. Call it after every event and at every deadline. The caller passes
    // false for `allowed` while something else prevents a round.
    [[nodiscard]] bool is_complete(const Turnout& turnout, bool allowed, Instant now);
    // Returns true once, when the time limit has passed.
    [[nodiscard]] bool has_expired(Instant now);
    [[nodiscard]] std::optional<Instant> next_deadline() const;
    // Returns the end of the current hold, unless ready nodes can shorten that hold.
    [[nodiscard]] std::optional<Instant> pause_end() const {
        return hold_unless_ready_ ? std::nullopt : hold_until_;
    }
    // Returns the remaining time as the end of a message, for example "; 50 s left".
    [[nodiscard]] std::string time_text(Instant now) const;

private:
    std::optional<Instant> limit_;
    std::optional<Instant> hold_until_;
    std::optional<int> hold_unless_ready_;
    Instant last_ready_at_{};
    Instant last_call_since_{};
    std::optional<Instant> last_call_until_;
    bool last_call_over_ = false;
};

}  // namespace ddl::core
