// The worker's side of a state and a mark that its agent holds (wire/state_request.hpp, wire/checkpoint_mark.hpp).
//
// Owned by Checkpoints. Each call has a connection of its own, and all but put_mark() end when the agent has acted.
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

    // False: there is no agent, or a call has shown that it holds no states.
    [[nodiscard]] bool available() const {
        return !socket_.empty();
    }
    [[nodiscard]] std::optional<Image> get(const WaitLimit& limit);
    void put(int state, const WaitLimit& limit);  // a descriptor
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
