// SnapshotSession holds the state that the threads of one SnapshotEngine share. This header also has the functions with
// which those threads report to the user.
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

class Exchange;
struct DraftVerdict;
struct SnapshotDraft;

struct SnapshotSession {
    // `directory` is the snapshot directory exactly as the program has given it, so it may be a relative path.
    SnapshotSession(ddlaunch::World own_world, const std::string& directory, ddlaunch::SnapshotOptions own_options);

    // Binds the session to a training. Call it before the threads start. `directory` must be an absolute path, and
    // `training_key` is the key in the training's record.
    void use_training(std::string directory, wire::TrainingKey training_key);

    [[nodiscard]] WaitLimit in_background(std::chrono::milliseconds timeout = WaitLimit().timeout) const {
        return {nullptr, timeout, &is_closing};
    }
    // Tells all agents of the job this training's lineage and newest step. `count` is the number of drafts in this
    // round so far, and lets the agents recognize the latest report.
    void put_mark(const wire::SnapshotId& id, std::uint64_t count) const;

    const ddlaunch::World world;
    const ddlaunch::SnapshotOptions options;
    const std::string named_directory;
    AgentParts agent;
    AgentMemory marks;
    // The TLS key is read only once, because the program may change its environment while the threads run.
    std::string tls_key;
    // Whether the program saves its state as named pieces. It is set before the threads start.
    bool uses_pieces = false;
    // The copier calls this function whenever a snapshot is committed. It is set before the threads start.
    std::function<void()> on_commit;
    // The copier calls the first function for every draft, even a failed one, before the ranks vote on it. It calls the
    // second for a snapshot with finite weights, before the previous one is dropped. Both are set before the threads
    // start if the state has named pieces.
    std::function<DraftVerdict(SnapshotDraft&, Exchange&)> judge;
    std::function<void(const wire::SnapshotId&)> on_finite_commit;
    // Whether this node sees the same directory as rank 0. Only the first ranks of the other nodes detect that, and
    // only at a restart.
    bool shares_directory = false;
    PartPool pool{agent};
    LinkPace link;
    SizeNotes size_notes{world};
    std::atomic<bool> is_closing = false;
};

// Publishes the newest snapshot's step and time (in Unix milliseconds) to the agent, which shows them in the job's
// status.
void publish_snapshot(std::uint64_t step, std::uint64_t taken_at);

}  // namespace ddl::state
