// Decides what becomes of own state on the ranks that a job has gained since its snapshot.
//
// load_named_state() calls it before anything is loaded. It never changes the state of an old rank.
#pragma once

#include "ddlaunch/worker.hpp"
#include "state/api/state_listing.hpp"
#include "state/pieces/piece_reader.hpp"

namespace ddl::state {

// Returns the name of an own piece that is evidently trained, or "". That is a piece of an optimiser, or an array of
// floats if no replicated or sharded piece could be the weights.
[[nodiscard]] std::string find_own_weights(std::span<const ListedPiece> pieces);

// All ranks call it. A new rank's engine continues the stream of the old ranks that were seeded alike. If there are
// none, or they have drifted apart, the new ranks that were seeded alike share a new stream.
void seed_new_ranks(std::span<const ddlaunch::NamedState> state, const ddlaunch::World& world, PieceReader& reader,
                    int old_world_size, std::uint64_t step);

}  // namespace ddl::state
