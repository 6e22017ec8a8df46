// Holds back the exit of a worker that may have had a stop signal just before its agent.
//
// A part of core::Agent. Some schedulers signal all processes of a job, workers first. Such a worker has neither failed
// nor finished, but only the agent's own signal shows that. So the round hears of its exit a moment later:
//
//   how the worker has ended                          | held for
//  ---------------------------------------------------+---------------------------------------------------
//   by SIGTERM or SIGINT, or a shell's code for them  | 500 ms
//   with any other code, as a signal handler may      | 150 ms under Slurm, and not at all elsewhere
//   in any way, while another exit is held            | as long as that one, which may have caused it
//
// If the agent is stopped in that time, the worker counts as stopped, exactly as if the agent's signal had come first.
#pragma once

#include <optional>
#include <vector>

#include "core/agent/agent_context.hpp"

namespace ddl::core {

class HeldExits {
public:
    enum class Meaning : std::uint8_t {
        kUndecided,  // the exits stay held
        kOwnExits,   // the workers have finished or failed by themselves
        kStopped     // the stop signal has ended them, so no checkpoint can come
    };

    // Returns false if no stop signal can explain this exit. It is then not held.
    [[nodiscard]] bool hold(const AgentContext& context, const WorkerEnded& ended);

    // `stop` is set while the agent has had its SIGTERM and waits for the last checkpoint. It says what catches that
    // signal in the workers. The holding time does not run out during that wait.
    [[nodiscard]] Meaning meaning(Instant now, std::optional<SignalCatcher> stop) const;
    [[nodiscard]] std::optional<Instant> next_deadline() const {
        return until_;
    }

    // Both return the exits in their order. release() adds the holding time to their ages.
    [[nodiscard]] std::vector<WorkerEnded> release(Instant now);
    [[nodiscard]] std::vector<WorkerEnded> release_as_stopped(Instant now);

private:
    struct Held {
        WorkerEnded ended;
        Instant since{};
    };
    std::vector<Held> held_;
    std::optional<Instant> until_;  // set while any exit is held
};

}  // namespace ddl::core
