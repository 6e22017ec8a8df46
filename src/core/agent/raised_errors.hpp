// The errors by which this node's workers have left the function of run_elastic: which of them is a worker's own.
//
// A peer's death shows as an error a moment before any agent knows of it. So the earliest error that does not speak of
// a lost peer is passed on if the round still runs a moment later. The other workers wait, and stay for the next round.
// When a worker has ended of its error, its death gets the time and the text of that error. Pure; one for each round,
// owned by run::WorkerChannel. It never fails a round: a program may catch what is passed on.
#pragma once

#include <optional>
#include <string>
#include <vector>

#include "core/agent/agent_events.hpp"

namespace ddl::core {

// For the news of a death on another node to arrive; and the same where the error has no text to go by.
inline constexpr Duration kWaitForOtherCause = std::chrono::milliseconds(250);
inline constexpr Duration kWaitWithoutText = std::chrono::seconds(2);

class RaisedErrors {
public:
    void on_raised(int local_rank, const wire::Raised& raised, Instant now);
    void on_caught(int local_rank);  // it calls run_elastic again; that call's error may have been heard already
    void on_round_stopped();
    void on_worker_ended(WorkerEnded& ended, Instant now);

    // The local ranks that are to pass their errors on now.
    [[nodiscard]] std::vector<int> take_due(Instant now);
    [[nodiscard]] std::optional<Instant> next_deadline() const;

private:
    enum class Origin : std::uint8_t { kOwn, kUnknown, kPeer };
    struct Entry {
        int local_rank = 0;
        std::string text;
        Instant at{};
        Origin origin = Origin::kUnknown;
        bool passed_on = false;
    };
    void forget(int local_rank);
    [[nodiscard]] std::optional<Instant> due_at(const Entry& entry) const;

    std::vector<Entry> entries_;  // earliest first, one for each worker
    bool cause_known_ = false;
};

}  // namespace ddl::core
