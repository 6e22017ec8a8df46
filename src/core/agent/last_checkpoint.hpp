// Before a node leaves, all workers of the job write a checkpoint after the same step, if they ask for such moments.
//
// A part of core::Agent. It asks the coordinator for that checkpoint at a SIGTERM, at a SIGUSR1 or SIGUSR2 for which
// the program has no handler, and shortly before the scheduler's time limit. The coordinator finds the
// step (core/rounds/step_agreement); this class carries its orders to the workers and their answers back. After a
// SIGTERM the agent puts off leaving until the checkpoint is written, but keeps a sixth of the shutdown timeout for
// ending the workers. A coordinator without workers waits in the same way, because the round ends when it leaves.
#pragma once

#include <set>

#include "core/agent/agent_context.hpp"
#include "core/agent/local_round.hpp"

namespace ddl::core {

class LastCheckpoint {
public:
    explicit LastCheckpoint(const AgentContext& context);

    // False: no checkpoint can come of this signal, so there is nothing to wait for.
    [[nodiscard]] bool ask(AgentContext& context, const LocalRound& round, const SignalCame& event, Duration grace);
    // Asks for a snapshot after which the job goes on. Returns false if this signal is no such request.
    static bool ask_for_snapshot(AgentContext& context, const LocalRound& round, const SignalCame& event);
    // Says what catches SIGTERM in the workers. It is unset unless the agent is waiting to leave.
    [[nodiscard]] std::optional<SignalCatcher> catcher_while_waiting() const {
        return wait_until_ ? std::optional(catcher_) : std::nullopt;
    }
    // If the agent was waiting to leave: what is left of the grace.
    std::optional<Duration> stop_waiting(const AgentContext& context);

    // Each of these two is true when waiting any longer is of no use.
    [[nodiscard]] bool on_order(AgentContext& context, const LocalRound& round, const wire::StepOrder& order);
    [[nodiscard]] bool on_time(AgentContext& context, const LocalRound& round);

    void on_step_passed(AgentContext& context, const LocalRound& round, const WorkerPassedStep& event);
    static void on_steps_heard(AgentContext& context, const LocalRound& round, wire::StepReport report);
    static void on_written(AgentContext& context, const LocalRound& round, const WorkerWroteCheckpoint& event);
    [[nodiscard]] std::optional<Instant> next_deadline() const {
        return earliest({wait_until_, announce_end_at_});
    }

private:
    std::optional<Instant> wait_until_;
    Generation generation_;  // of the checkpoint that was last waited for
    SignalCatcher catcher_ = SignalCatcher::kNone;
    std::optional<Instant> announce_end_at_;
    std::set<int> passed_;  // local ranks that have stopped at the agreed step
};

}  // namespace ddl::core
