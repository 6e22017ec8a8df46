// A step that srun adds to a running Slurm job, with a relay on each node that passes requests to the agents there.
//
// Each JobAddress keeps its step alive. The relays call the agents' Unix sockets, because a job of one node has no
// port, and any other may have an endpoint that only its user knows. Slurm lets only the job's owner add a step. All
// calls block, for a bounded time.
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

// With this variable `ddlaunch status` is a relay.
inline constexpr std::string_view kRelayVariable = "DDLAUNCH_SLURM_RELAY";

// Serves stdin and stdout until the input ends. Each request gets `token`, which therefore never passes through srun's
// streams.
void serve_relay(const std::string& token, const std::vector<std::string>& environment);

class RelayStep {
public:
    // Returns when the relays have named their agents. `token_file` may be empty.
    [[nodiscard]] static Result<std::shared_ptr<RelayStep>> start(const QueuedJob& job, const std::string& token_file);
    RelayStep() = default;  // only start() calls this; make_shared needs it to be public
    RelayStep(const RelayStep&) = delete;
    RelayStep& operator=(const RelayStep&) = delete;
    ~RelayStep();

    // The user's agents on the job's nodes, in the order of the nodes. Some may belong to other Slurm jobs.
    [[nodiscard]] const std::vector<wire::RelayLine>& agents() const {
        return agents_;
    }
    [[nodiscard]] bool is_complete() const {  // every node and every agent has answered
        return is_complete_;
    }
    [[nodiscard]] JobAnswer ask(const wire::RelayLine& agent, const control::Request& request);

private:
    [[nodiscard]] Result<void> spawn(std::vector<std::string> command);
    [[nodiscard]] std::vector<std::string> read_agents(std::size_t nodes);  // returns the nodes that have answered
    [[nodiscard]] std::optional<wire::RelayLine> read_line(Instant deadline);
    [[nodiscard]] std::string first_error() const;

    net::Loop loop_;
    run::Children children_{loop_};
    std::unique_ptr<run::Child> srun_;
    os::Fd stream_;  // srun's stdin and stdout
    os::Fd errors_;  // a file in memory with its stderr
    std::string input_;
    bool has_ended_ = false;
    bool is_complete_ = false;
    std::uint64_t last_id_ = 0;
    std::vector<wire::RelayLine> agents_;
};

}  // namespace ddl::commands
