// Reaches the agents of a running Slurm job by adding a step to it with srun. The step runs a relay process on each
// node, which forwards requests from srun's stdin to the agents on that node.
//
// A JobAddress that uses a RelayStep keeps it alive. The relays connect to the agents' Unix sockets, because a
// single-node job has no TCP port, and the endpoint of a larger job may be known only to its user. Slurm lets only the
// job's owner add a step. All calls block for a bounded time.
#pragma once

#include <memory>
#include <optional>
#include <string>
#include <vector>

#include "base/slurm_queue.hpp"
#include "commands/job_client.hpp"
#include "run/children/children.hpp"
#include "wire/relay_line.hpp"

namespace ddl::commands {

// If this environment variable is set, `ddlaunch status` runs as a relay (serve_relay()) instead of showing a status.
inline constexpr std::string_view kRelayVariable = "DDLAUNCH_SLURM_RELAY";

// Runs the relay: lists the local agents on stdout, and then forwards requests from stdin to them until the input ends.
void serve_relay(const std::vector<std::string>& environment);

class RelayStep {
public:
    // Starts the step, and returns once the relays have listed the agents on their nodes.
    [[nodiscard]] static Result<std::shared_ptr<RelayStep>> start(const QueuedJob& job);
    RelayStep() = default;  // only start() calls this; make_shared needs it to be public
    RelayStep(const RelayStep&) = delete;
    RelayStep& operator=(const RelayStep&) = delete;
    ~RelayStep();

    // The user's agents on the job's nodes, in the order of the nodes. Some may belong to other Slurm jobs.
    [[nodiscard]] const std::vector<wire::RelayLine>& agents() const {
        return agents_;
    }
    // Whether every node of the job and every agent on those nodes has answered.
    [[nodiscard]] bool is_complete() const {
        return is_complete_;
    }
    [[nodiscard]] JobAnswer ask(const wire::RelayLine& agent, const control::Request& request);

private:
    [[nodiscard]] Result<void> spawn(std::vector<std::string> command);
    // Reads the relays' lists of agents into agents_. Returns the names of the nodes that have answered.
    [[nodiscard]] std::vector<std::string> read_agents(std::size_t nodes);
    [[nodiscard]] std::optional<wire::RelayLine> read_line(Instant deadline);
    [[nodiscard]] std::string first_error() const;

    net::Loop loop_;
    run::Children children_{loop_};
    std::unique_ptr<run::Child> srun_;
    os::Fd stream_;  // The socket that is connected to srun's stdin and stdout.
    os::Fd errors_;  // An in-memory file that collects srun's stderr.
    std::string input_;
    bool has_ended_ = false;
    bool is_complete_ = false;
    std::uint64_t last_id_ = 0;
    std::vector<wire::RelayLine> agents_;
};

}  // namespace ddl::commands
