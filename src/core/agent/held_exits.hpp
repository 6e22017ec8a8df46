// Delays the handling of a worker's exit if the worker may have received a stop signal just before its agent did.
//
// This class is part of core::Agent. Some schedulers signal all processes of a job, the workers first. A worker that
// exits for that reason has neither failed nor finished, but the agent learns this only when its own signal arrives. So
// the agent holds the exit for a moment before it reports it:
//
//   how the worker has ended                          | held for
//  ---------------------------------------------------+---------------------------------------------------
//   by SIGTERM or SIGINT, or a shell's code for them  | 500 ms
//   with any other code, as a signal handler may      | 150 ms under Slurm, and not at all elsewhere
//   with 0                                            | the same, but at most a quarter of the time that it ran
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
        kUndecided,  // The exits must be held for longer.
        kOwnExits,   // The workers have finished or failed by themselves.
        kStopped     // The stop signal has ended the workers, so they cannot write a last checkpoint.
    };

    void on_worker_started(Instant now) {
        started_at_ = now;
    }

    // Holds the exit and returns true if a stop signal might explain it. Otherwise the caller must handle the exit now.
    [[nodiscard]] bool hold(const AgentContext& context, const WorkerEnded& ended);

    // Decides what the held exits mean. `stop` is set if the agent has received SIGTERM and is waiting for the workers'
    // last checkpoint, and says which code in the workers catches SIGTERM. Held exits do not time out during that wait.
    [[nodiscard]] Meaning meaning(Instant now, std::optional<SignalCatcher> stop) const;
    // Counts the held workers that have exited with a code, as the program's own signal handler would.
    [[nodiscard]] std::size_t exits_with_a_code() const;
    [[nodiscard]] std::optional<Instant> next_deadline() const {
        return until_;
    }

    // Both functions return the held exits in the order of their arrival, with the holding time added to their ages.
    // release_as_stopped() also marks each worker as ended by the stop.
    [[nodiscard]] std::vector<WorkerEnded> release(Instant now);
    [[nodiscard]] std::vector<WorkerEnded> release_as_stopped(Instant now);

private:
    struct Held {
        WorkerEnded ended;
        Instant since{};
    };
    std::vector<Held> held_;
    Instant started_at_{};
    // When the held exits are released. It is unset if no exit is held.
    std::optional<Instant> until_;
};

}  // namespace ddl::core
