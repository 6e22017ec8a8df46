// What Checkpoints::keep() hands to the agent: a replicated state in two buffers that take turns.
//
// Owned by Checkpoints. The agent holds the last one, and the next is drafted in the other. Too little memory costs
// that copy, and never throws. Between two calls, a thread frees the unused buffer if the program needs its memory.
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

    // For a writer that wants a file. The draft is cut to `offset` if `bytes` is empty.
    void write_draft(std::uint64_t offset, std::string_view bytes);
    [[nodiscard]] std::string_view draft();

    // `parts` may be the draft. Returns why it is not kept; empty: it is.
    [[nodiscard]] std::string keep(AgentMemory& agent, const Stamp& stamp, Parts parts, const WaitLimit& limit);
    void forget();  // the agent's copy stays

private:
    void set_next_unused(bool is_unused);
    void start_watch();
    [[nodiscard]] bool release_next_if_unused();

    AgentParts agent_;
    StateBuffer::Space space_;
    StateBuffer next_;
    StateBuffer held_;
    std::string shortage_;  // of the draft
    std::mutex mutex_;
    bool is_next_unused_ = false;  // guarded by `mutex_`; while it is set, `next_` belongs to the watch
    std::shared_ptr<MemoryWatch> watch_;
};

}  // namespace ddl::state

namespace ddlaunch::detail {

class CheckpointsAccess {
public:
    [[nodiscard]] static ddl::state::KeptState& kept_state(Checkpoints& checkpoints);
};

}  // namespace ddlaunch::detail
