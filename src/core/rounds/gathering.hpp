// When a round that is forming has waited long enough. The coordinator has one Gathering for each such round.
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
    int present = 0;  // connected, ready or not
    int min = 1;
    int max = 1;
    bool survivors_missing = false;  // nodes that may still run the last round
    bool more_expected = false;      // this coordinator cannot know who else will come
    // Counted from when MIN are ready. nullopt: whoever is connected is waited for until the time limit.
    std::optional<Duration> last_call{};
    std::optional<Duration> lull{};  // the last call ends early when nobody has got ready for so long
};

class Gathering {
public:
    explicit Gathering(Instant limit) : limit_(limit) {
    }

    // No round opens before `until`, or before `unless_ready` nodes are ready.
    void hold(Instant until, std::optional<int> unless_ready = std::nullopt);
    void extend(Instant limit) {
        limit_ = limit;
    }
    void note_ready(Instant now) {
        last_ready_at_ = now;
    }

    // Asked after every change and at every deadline. `allowed`: nothing else stands in the way of a round.
    [[nodiscard]] bool is_complete(const Turnout& turnout, bool allowed, Instant now);
    [[nodiscard]] bool has_expired(Instant now);  // true once
    [[nodiscard]] std::optional<Instant> next_deadline() const;
    [[nodiscard]] std::optional<Instant> pause_end() const {  // of a hold that no node can shorten
        return hold_unless_ready_ ? std::nullopt : hold_until_;
    }
    [[nodiscard]] std::string time_text(Instant now) const;  // "; 50 s left"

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
