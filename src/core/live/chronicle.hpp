// What one node has seen of its job: the rounds, what has happened, and how its own ranks stand.
//
// Owned by Node, which shows it what the agent hears and does, and what a coordinator here notes. Every node keeps
// one, so the history outlives a coordinator and costs no message. It only listens. Pure.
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
    static constexpr std::size_t kKept = 5000;  // rounds, and happenings

    void on_event(const AgentEvent& event, Instant now);
    void on_effect(const AgentEffect& effect, Instant now);
    // The coordinator's node leaves in order. Noted at the next welcome, when there is a coordinator to write it down.
    void on_handover() {
        handed_over_ = true;
    }
    void note(wire::JobEvent happening, Instant now);

    [[nodiscard]] std::vector<wire::JobEvent> take_news();  // what was noted since the last call

    // Sets the job's id, the last `most` rounds and happenings, and adds the nodes that are gone. `zero_ms`: the time
    // of day of Instant{}.
    void describe(wire::JobStatus& status, std::size_t most, std::int64_t zero_ms) const;
    [[nodiscard]] const std::vector<wire::RankStatus>& ranks() const {  // of the last round here, by local rank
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
    std::string coordinator_;  // the node that has last welcomed this one
    bool handed_over_ = false;
    bool welcomed_ = false;
    int base_rank_ = 0;
    bool restart_told_ = false;  // since the last round began
    std::vector<wire::RankStatus> ranks_;
    std::deque<wire::RoundStatus> rounds_;  // times count from Instant{}
    std::deque<wire::JobEvent> history_;    // likewise
    std::size_t news_ = 0;
};

}  // namespace ddl::core
