// Decides which of the exceptions that this node's workers have raised inside run_elastic() are their own errors, and
// which only result from another rank's failure.
//
// When a rank dies, other ranks get an exception a moment before any agent knows of the death. So a worker that has
// raised waits for this decision. The earliest exception that does not mention a lost peer is *passed on* (raised again
// to the program) if the round still runs a moment later. The other workers keep waiting, and stay for the next round.
// If a worker exits because of its exception, the report of its death gets that exception's time and text.
//
// run::WorkerChannel owns one instance for each round. It does no I/O, and never fails a round, because the program may
// catch the exception that is passed on.
#pragma once

#include <optional>
#include <string>
#include <vector>

#include "core/agent/agent_events.hpp"

namespace ddl::core {

// How long an exception is held back, so that the news of a death on another node can arrive first. The longer wait
// applies to an exception without a text, whose cause cannot be judged.
inline constexpr Duration kWaitForOtherCause = std::chrono::milliseconds(250);
inline constexpr Duration kWaitWithoutText = std::chrono::seconds(2);

class RaisedErrors {
public:
    void on_raised(int local_rank, const wire::Raised& raised, Instant now);
    // Records that the worker has caught its exception and has called run_elastic() again. Only an exception that was
    // passed on is forgotten, because the new call's exception may have arrived already.
    void on_caught(int local_rank);
    void on_round_stopped();
    void on_worker_ended(WorkerEnded& ended, Instant now);

    // Returns the local ranks that must now raise their exceptions to the program.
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

    // The exceptions in the order of their arrival, at most one for each worker.
    std::vector<Entry> entries_;
    bool cause_known_ = false;
};

}  // namespace ddl::core
