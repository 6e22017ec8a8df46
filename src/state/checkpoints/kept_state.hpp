// Manages the two memory buffers through which Checkpoints::keep() hands a copy of the state to the node's agent.
//
// Checkpoints owns this object. The agent holds the buffer with the last state while the next state is written into the
// other buffer, and then the two swap. If memory is short, that state is not kept, and nothing throws. Between two
// calls, a background thread frees the unused buffer if the node runs low on memory.
#pragma once

#include <cstdint>
#include <memory>
#include <mutex>
#include <string>
#include <string_view>

#include "ddlaunch/state.hpp"
#include "state/memory/image.hpp"
#include "state/peers/agent_memory.hpp"
#include "state/peers/memory_watch.hpp"

namespace ddl::state {

class KeptState {
public:
    explicit KeptState(std::uint64_t generation);

    // Writes `bytes` at `offset` of the next buffer (the draft), for a serialiser that needs a file-like target. If
    // `bytes` is empty, the draft is truncated to `offset`.
    void write_draft(std::uint64_t offset, std::string_view bytes);
    [[nodiscard]] std::string_view draft();

    // Hands `parts` to the agent. If `parts` is just draft(), nothing is copied. Returns "" on success, and otherwise
    // the reason why the state was not kept.
    [[nodiscard]] std::string keep(AgentMemory& agent, const Stamp& stamp, Parts parts, const WaitLimit& limit);
    // Drops this process's references to both buffers. The agent keeps the copy that it holds.
    void forget();

private:
    void set_next_unused(bool is_unused);
    void start_watch();
    [[nodiscard]] bool release_next_if_unused();

    AgentParts agent_;
    StateBuffer::Space space_;
    StateBuffer next_;
    StateBuffer held_;
    std::string shortage_;  // the out-of-memory error from writing the draft, or empty
    std::mutex mutex_;
    // While this is true, the MemoryWatch thread may free `next_`, and no other thread may use it. `mutex_` guards it.
    bool is_next_unused_ = false;
    std::shared_ptr<MemoryWatch> watch_;
};

}  // namespace ddl::state

namespace ddlaunch::detail {

class CheckpointsAccess {
public:
    [[nodiscard]] static ddl::state::KeptState& kept_state(Checkpoints& checkpoints);
};

}  // namespace ddlaunch::detail
