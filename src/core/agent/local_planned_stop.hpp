// Does this node's part of a planned stop, in which a program saves and exits at Slurm's advance signal.
//
// This class is part of core::Agent, which makes a new one for each round. It reports a signal that the program handles
// itself, and passes on a signal that only other nodes have got. core/rounds/planned_stop.hpp decides when the job
// stops. The round goes on running meanwhile, so the workers get no further signal. The node reports Finished when its
// workers have ended or their time is up, and leaves only when the coordinator has ended the job.
#pragma once

#include <optional>
#include <utility>

#include "core/agent/agent_context.hpp"
#include "core/agent/local_round.hpp"

namespace ddl::core {

class LocalPlannedStop {
public:
    // Passes on a signal that stops nothing by itself. `is_handled` says that the program has a handler for it.
    void forward(AgentContext& context, const LocalRound& round, int signal, bool is_handled);
    // Passes on a signal that stops the job, and puts off this node's leaving. `grace` is the usual time for saving.
    // Returns false and does nothing if the signal begins no planned stop, so that the node must leave now.
    [[nodiscard]] bool take_stop_signal(AgentContext& context, const LocalRound& round, int signal, bool is_handled,
                                        Duration grace);
    void on_order(AgentContext& context, const LocalRound& round, const wire::AdvanceSignal& order);
    // Reports Finished once that is due. Call it after every event.
    void proceed(AgentContext& context, LocalRound& round) const;

    // Whether the workers have had this signal from the coordinator, before it has reached this node.
    [[nodiscard]] bool has_relayed(int signal) const {
        return is_relayed_ && signal == signal_;
    }
    // Whether a signal that has already come explains this exit, so that the agent need not wait for one.
    [[nodiscard]] bool explains(const WorkerEnded& ended, Instant now) const;
    // Returns the stop signal that was put off, or 0. The caller must obey it.
    [[nodiscard]] int take_put_off_signal() {
        return std::exchange(put_off_signal_, 0);
    }
    // Returns the workers' remaining time for saving. It is unset unless the job is stopping.
    [[nodiscard]] std::optional<Duration> time_left(Instant now) const;
    [[nodiscard]] std::optional<Instant> next_deadline(const LocalRound& round) const {
        return round.runs() ? deadline_ : std::nullopt;
    }

private:
    void pass_on(AgentContext& context, const LocalRound& round, int signal);
    void begin(const AgentContext& context, Duration grace);

    // The last signal that the workers have got, or 0.
    int signal_ = 0;
    Instant passed_on_at_{};
    bool is_relayed_ = false;
    int put_off_signal_ = 0;
    // When the time for saving ends. It is set once the job is stopping.
    std::optional<Instant> deadline_;
};

}  // namespace ddl::core
