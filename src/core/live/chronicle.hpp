// Records the job's history as one node has seen it: the rounds, the events, and the state of the node's own ranks.
//
// Node owns this class. It passes in the agent's events and effects, and the events that a coordinator on this node
// records. Every node keeps its own history, so the history survives the loss of the coordinator and needs no extra
// messages. This class only observes, and does no I/O.
#pragma once

#include <cstddef>
#include <cstdint>
#include <deque>
#include <string>
#include <vector>

#include "core/agent/agent_events.hpp"
#include "wire/job_status.hpp"

namespace ddl::core {

class Chronicle {
public:
    // At most this many rounds are kept, and as many events.
    static constexpr std::size_t kKept = 5000;

    void on_event(const AgentEvent& event, Instant now);
    void on_effect(const AgentEffect& effect, Instant now);
    // Call it when the coordinator's node hands over and leaves. The event is recorded only when the next coordinator
    // welcomes this node, so that there is a coordinator to log it.
    void on_handover() {
        handed_over_ = true;
    }
    void note(wire::JobEvent happening, Instant now);

    // Returns the events that were recorded since the last call.
    [[nodiscard]] std::vector<wire::JobEvent> take_news();

    // Fills `status` with the job's id and the last `most` rounds and events, and adds the nodes that have left or were
    // lost. `zero_ms` is the wall-clock time of Instant{} in milliseconds, which converts the recorded times.
    void describe(wire::JobStatus& status, std::size_t most, std::int64_t zero_ms) const;
    // Returns the state of this node's ranks in its latest round, indexed by local rank.
    [[nodiscard]] const std::vector<wire::RankStatus>& ranks() const {
        return ranks_;
    }
    [[nodiscard]] bool has_coordinator() const {
        return welcomed_;
    }

private:
    void on_message(const wire::Message& message, Instant now);
    void note_coordinator_left(Instant now);
    void begin_round(const StartWorkers& start, Instant now);
    void stop_round(wire::RoundOutcome outcome, const std::string& why, Instant now);
    void note_cause(const wire::Death& cause, const std::string& text, Instant now);
    [[nodiscard]] bool round_runs() const;
    [[nodiscard]] wire::RankStatus& rank(int local_rank);

    std::string job_id_;
    // The name of the coordinator that most recently welcomed this node.
    std::string coordinator_;
    bool handed_over_ = false;
    bool welcomed_ = false;
    int base_rank_ = 0;
    // Whether a restart has been announced since the last round began.
    bool restart_told_ = false;
    std::vector<wire::RankStatus> ranks_;
    // The times in these two lists are milliseconds since Instant{}, not wall-clock times.
    std::deque<wire::RoundStatus> rounds_;
    std::deque<wire::JobEvent> history_;
    std::size_t news_ = 0;
};

}  // namespace ddl::core
