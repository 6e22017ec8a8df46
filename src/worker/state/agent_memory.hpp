// The worker's side of a state that its agent holds (wire/state_request.hpp).
//
// Owned by Checkpoints. Each call has a connection of its own, and ends when the agent has acted.
#pragma once

#include <cstdint>
#include <optional>
#include <string>

#include "wire/state_request.hpp"
#include "worker/state/image.hpp"

namespace ddl::worker {

class AgentMemory {
public:
    AgentMemory(const std::string& name, std::uint64_t generation);

    // False: there is no agent, or a call has shown that it holds no states.
    [[nodiscard]] bool available() const {
        return !socket_.empty();
    }
    [[nodiscard]] std::optional<Image> get(const WaitLimit& limit);
    void put(const Image& image, const WaitLimit& limit);

private:
    os::Fd exchange(int passed, const WaitLimit& limit);

    std::string socket_;
    wire::StateRequest request_;
};

}  // namespace ddl::worker
