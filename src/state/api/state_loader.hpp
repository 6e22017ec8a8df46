// Loads a snapshot into a program's named state, at any world size.
//
// All ranks call it from the training thread, and it blocks until all have loaded. No rank changes its state before
// all have found that theirs fits. Otherwise all throw std::invalid_argument, which names the tensor.
#pragma once

#include <span>

#include "ddlaunch/named_state.hpp"
#include "state/training/open_training.hpp"

namespace ddl::state {

[[nodiscard]] bool is_last_snapshot(LoadedSnapshot& snapshot, int rank);  // Training::finish() has taken it
void load_named_state(std::span<const ddlaunch::NamedState> state, OpenTraining& training, LoadedSnapshot& snapshot,
                      const Lifecycle::Start& start);

}  // namespace ddl::state
