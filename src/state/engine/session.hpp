// What the threads of one SnapshotEngine share.
#pragma once

#include <atomic>
#include <chrono>
#include <functional>
#include <string>
#include <utility>

#include "base/log_level.hpp"
#include "base/message.hpp"
#include "ddlaunch/snapshots.hpp"
#include "state/engine/part_pool.hpp"
#include "state/engine/size_notes.hpp"
#include "state/peers/agent_memory.hpp"
#include "state/peers/agent_parts.hpp"
#include "state/peers/link_pace.hpp"

namespace ddl::state {

void tell_of_snapshots(LogLevel level, UserMessage message);
void tell_of_snapshots(LogLevel level, std::string_view what);
void warn_of_snapshots(std::string_view what);

// Returns the value of DDLAUNCH_DEBUG_SNAPSHOT. Unless it is empty, nothing may be written to a training's directory.
[[nodiscard]] std::string debug_snapshot();

struct SnapshotSession {
    // `directory` as the program has named it.
    SnapshotSession(ddlaunch::World own_world, const std::string& directory, ddlaunch::SnapshotOptions own_options);

    // Before the threads start. `directory` is absolute, and `training_key` is that of the training's record.
    void use_training(std::string directory, wire::TrainingKey training_key);

    [[nodiscard]] WaitLimit in_background(std::chrono::milliseconds timeout = WaitLimit().timeout) const {
        return {nullptr, timeout, &is_closing};
    }
    // Tells all agents of the job of this training, and of its newest step.
    void put_mark(const wire::SnapshotId& id, std::uint64_t count) const;

    const ddlaunch::World world;
    const ddlaunch::SnapshotOptions options;
    const std::string named_directory;
    AgentParts agent;
    AgentMemory marks;
    std::string tls_key;              // read once, since the program may change its environment while the threads run
    bool uses_pieces = false;         // is set before the threads start
    std::function<void()> on_commit;  // so is this, which the copier calls when a snapshot counts
    bool shares_directory = false;    // with rank 0; only the first ranks of other nodes find that out, at a restart
    PartPool pool{agent};
    LinkPace link;
    SizeNotes size_notes{world};
    std::atomic<bool> is_closing = false;
};

// For the job's status.
void publish_snapshot(std::uint64_t step, std::uint64_t taken_at);

}  // namespace ddl::state
