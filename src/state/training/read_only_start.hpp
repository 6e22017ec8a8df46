// Starts a training that takes no snapshots: one without an agent, or one under DDLAUNCH_DEBUG_SNAPSHOT.
//
// That variable names a step or a snapshot's file. Each rank reads it from the disk by itself, so one rank can run
// alone under a debugger. Nothing is written, and no agent is asked. Throws std::invalid_argument if the snapshot
// cannot be used.
#pragma once

#include <memory>

#include "state/engine/engine.hpp"

namespace ddl::state {

// Returns the snapshot that DDLAUNCH_DEBUG_SNAPSHOT names, or null if the training starts from the beginning.
[[nodiscard]] std::unique_ptr<LoadedSnapshot> start_read_only(SnapshotEngine& engine);

}  // namespace ddl::state
