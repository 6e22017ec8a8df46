// The parts that this rank has handed to its agent, and the buffers that they leave free for the next ones.
//
// Any thread may call. A buffer is written again only after the agent has dropped its part.
#pragma once

#include <atomic>
#include <cstdint>
#include <functional>
#include <map>
#include <mutex>
#include <optional>
#include <vector>

#include "state/memory/buffer.hpp"
#include "state/peers/agent_parts.hpp"

namespace ddl::state {

class PartPool {
public:
    explicit PartPool(const AgentParts& agent) : agent_(agent) {
    }

    [[nodiscard]] StateBuffer::Space space() const;
    // `index` is that of the part, so that a buffer gets about the same size again.
    [[nodiscard]] StateBuffer take(std::uint64_t index);
    void give_back(std::uint64_t index, StateBuffer buffer);
    // prepare() gives each expected part a buffer with its pages, so that the training does not wait for them.
    void expect(std::uint64_t index, std::uint64_t size);
    void prepare(const std::atomic<bool>& is_cancelled);

    void hold(const wire::PartName& name, StateBuffer sealed);
    void note_held(const wire::PartName& name);  // a part in another's buffer
    [[nodiscard]] std::vector<wire::PartName> held();
    // False: some stay for now, because the agent is writing them to disk.
    bool drop(const std::function<bool(const wire::PartName&)>& is_unwanted);

    // The rest serves PartEviction.
    // Frees the buffers that hold no part, as far as the pressure calls for it. False: there were none.
    bool release_unused(wire::MemoryPressure pressure);
    [[nodiscard]] std::vector<wire::PartName> held_in_memory();  // the oldest first
    // Has the agent hold a file without a name in place of the memory. Blocks. False: that was no longer needed.
    [[nodiscard]] Result<bool> move_to_disk(const wire::PartName& name, const std::atomic<bool>& is_cancelled);
    bool give_up(const wire::PartName& name);  // even if the agent is writing it; false: it was not in memory

private:
    struct Held {
        std::optional<StateBuffer> buffer{};  // none: the pool does not own the part's file
        bool may_be_in_memory = true;
    };

    [[nodiscard]] bool is_held(const wire::PartName& name);
    [[nodiscard]] os::Fd get_if_in_memory(const wire::PartName& name);
    void note_moved(const wire::PartName& name);
    [[nodiscard]] bool drop_one(const wire::PartName& name, bool is_forced);

    const AgentParts& agent_;
    std::mutex preparing_;
    std::mutex changing_;  // keeps a change of `held_` together with the request to the agent
    std::mutex mutex_;     // for what follows
    std::map<std::uint64_t, std::uint64_t> expected_;
    std::map<std::uint64_t, StateBuffer> free_;
    std::map<wire::PartName, Held> held_;
    std::vector<StateBuffer> replaced_;  // their parts have moved to disk, but the agent's writer may still read them
};

}  // namespace ddl::state
