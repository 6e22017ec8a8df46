// Loads a snapshot into a program's named state, at any world size.
//
// All ranks call load_named_state() from the training thread, and it blocks until all have loaded. No rank changes its
// state until every rank has verified that its names, types and shapes match the snapshot. After a mismatch, all ranks
// throw std::invalid_argument with the tensor's name.
#pragma once

#include <span>

#include "ddlaunch/named_state.hpp"
#include "state/training/open_training.hpp"

namespace ddl::state {

// Returns whether Training::finish() took this snapshot, at the end of the training.
[[nodiscard]] bool is_last_snapshot(LoadedSnapshot& snapshot, int rank);
void load_named_state(std::span<const ddlaunch::NamedState> state, OpenTraining& training, LoadedSnapshot& snapshot,
                      const Lifecycle::Start& start);

}  // namespace ddl::state
