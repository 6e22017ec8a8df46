// AgentMemory is the worker's client for two things that its agent holds across restarts: a saved state
// (wire/state_request.hpp), and a mark that records how far the job has got (wire/checkpoint_mark.hpp).
//
// Checkpoints and SnapshotSession each own one. Every call opens a new connection. All calls except put_mark() block
// until the agent has answered.
#pragma once

#include <cstdint>
#include <optional>
#include <string>

#include "state/memory/image.hpp"
#include "wire/checkpoint_mark.hpp"
#include "wire/state_request.hpp"

namespace ddl::state {

class AgentMemory {
public:
    AgentMemory(const std::string& name, std::uint64_t generation);
    explicit AgentMemory(const wire::StateRequest& request);

    // Returns false if there is no agent, or if an earlier call has shown that the agent cannot hold states.
    [[nodiscard]] bool available() const {
        return !socket_.empty();
    }
    [[nodiscard]] std::optional<Image> get(const WaitLimit& limit);
    // Hands a state to the agent. `state` is the descriptor of the file that contains it.
    void put(int state, const WaitLimit& limit);
    [[nodiscard]] wire::CheckpointMark get_mark(const WaitLimit& limit) const;
    void put_mark(const wire::CheckpointMark& mark) const;

private:
    [[nodiscard]] os::Fd send_mark(wire::CheckpointMark mark) const;
    os::Fd exchange(int passed, const WaitLimit& limit);

    std::string socket_;
    wire::StateRequest request_;
    bool is_relative_ = false;
};

}  // namespace ddl::state
