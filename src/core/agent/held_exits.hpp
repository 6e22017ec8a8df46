// Holds back the end of a worker that may have had a stop signal just before its agent.
//
// A part of core::Agent. Some schedulers signal all processes of a job, workers first. Such a worker has neither failed
// nor finished, but only the agent's own signal shows that. So the round hears of its end a moment later:
//
//   how the worker has ended                          | held for
//  ---------------------------------------------------+---------------------------------------------------
//   by SIGTERM or SIGINT, or a shell's code for them  | 500 ms
//   with any other code, as a signal handler may      | 150 ms under Slurm, and not at all elsewhere
//
// If the agent is stopped in that time, the worker counts as stopped, exactly as if the agent's signal had come first.
#pragma once

#include <optional>
#include <vector>

#include "core/agent/agent_context.hpp"

namespace ddl::core {

class HeldExits {
public:
    // False: no stop signal can explain this end, and it is not held.
    [[nodiscard]] bool hold(const AgentContext& context, const WorkerEnded& ended);

    // These two hand the ends over, in their order. release() leaves them as they were, and makes them that much older.
    [[nodiscard]] std::vector<WorkerEnded> release(Instant now);
    [[nodiscard]] std::vector<WorkerEnded> release_as_stopped(Instant now);

    // What the held ends mean to an agent that has had its SIGTERM, and waits for the last checkpoint.
    enum class Meaning : std::uint8_t {
        kFinished,      // the program has come to its own end
        kWrappersDied,  // the programs behind them are still there to take their snapshot
        kStopped        // no checkpoint can come
    };
    [[nodiscard]] Meaning meaning_during_stop(SignalHandler handler) const;

    [[nodiscard]] std::optional<Instant> next_deadline() const;

private:
    struct Held {
        WorkerEnded ended;
        Instant since{};
        Instant until{};
    };
    std::vector<Held> held_;
};

}  // namespace ddl::core
