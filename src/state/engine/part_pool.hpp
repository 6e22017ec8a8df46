// PartPool tracks the snapshot parts that this rank has handed to its agent, and keeps the buffers of dropped parts for
// reuse by later snapshots.
//
// Any thread may call it. A buffer is written again only after the agent has dropped the part in it.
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
    // Returns an empty buffer for the part with this index. It reuses the last buffer of the same index if that is
    // free, because that buffer already has about the right size.
    [[nodiscard]] StateBuffer take(std::uint64_t index);
    void give_back(std::uint64_t index, StateBuffer buffer);
    // expect() announces the size of a future part. prepare() then allocates a buffer with all its pages for each
    // announced part, so that the training does not have to wait for the allocation.
    void expect(std::uint64_t index, std::uint64_t size);
    void prepare(const std::atomic<bool>& is_cancelled);

    void hold(const wire::PartName& name, StateBuffer sealed);
    // Records that the agent holds a part whose buffer this pool does not own.
    void note_held(const wire::PartName& name);
    [[nodiscard]] std::vector<wire::PartName> held();
    // Drops the parts for which `is_unwanted` is true. Returns false if some of them must stay for now, because the
    // agent is writing them to disk.
    bool drop(const std::function<bool(const wire::PartName&)>& is_unwanted);

    // The remaining methods are for PartEviction.
    //
    // Frees the buffers that hold no part, as far as `pressure` requires. Returns whether it has freed any.
    bool release_unused(wire::MemoryPressure pressure);
    // Returns the held parts that may still be in memory, the oldest first.
    [[nodiscard]] std::vector<wire::PartName> held_in_memory();
    // Copies a part to an unlinked file on disk, which the agent then holds instead of the memory. It blocks. Returns
    // false if the move was cancelled, or if the part was dropped or moved in the meantime.
    [[nodiscard]] Result<bool> move_to_disk(const wire::PartName& name, const std::atomic<bool>& is_cancelled);
    // Discards a part, even if the agent is writing it to disk. Returns false if the part was not in memory.
    bool give_up(const wire::PartName& name);

private:
    struct Held {
        // The buffer is unset if the pool does not own the part's file.
        std::optional<StateBuffer> buffer{};
        bool may_be_in_memory = true;
    };

    [[nodiscard]] bool is_held(const wire::PartName& name);
    [[nodiscard]] os::Fd get_if_in_memory(const wire::PartName& name);
    void note_moved(const wire::PartName& name);
    [[nodiscard]] bool drop_one(const wire::PartName& name, bool is_forced);

    const AgentParts& agent_;
    std::mutex preparing_;
    // This mutex makes a request to the agent and the matching change of `held_` one atomic step.
    std::mutex changing_;
    // This mutex guards the members below.
    std::mutex mutex_;
    std::map<std::uint64_t, std::uint64_t> expected_;
    std::map<std::uint64_t, StateBuffer> free_;
    std::map<wire::PartName, Held> held_;
    // The buffers of parts that have moved to disk. They are kept while the agent's disk writer may still read them.
    std::vector<StateBuffer> replaced_;
};

}  // namespace ddl::state
