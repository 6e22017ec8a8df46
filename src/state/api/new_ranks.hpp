// Handles per-rank state, which the program declares with own(), on ranks that were added after the snapshot was taken.
//
// load_named_state() calls these functions before it loads anything. They never change the state of a rank that was in
// the snapshot.
#pragma once

#include "ddlaunch/worker.hpp"
#include "state/api/state_listing.hpp"
#include "state/pieces/piece_reader.hpp"

namespace ddl::state {

// Looks for own() state that is evidently trained, and which a new rank would therefore lack. Returns its name, or ""
// if there is none. Such state is an optimiser, or an array of floats when no replicated or sharded piece could be the
// model's weights.
[[nodiscard]] std::string find_own_weights(std::span<const ListedPiece> pieces);

// Seeds the own() random engines of the new ranks. All ranks must call it. If some old ranks started with the same seed
// as a new rank and still share one state, the new rank loads that state. Otherwise the engine is reseeded, and new
// ranks that started with the same seed get the same new seed.
void seed_new_ranks(std::span<const ddlaunch::NamedState> state, const ddlaunch::World& world, PieceReader& reader,
                    int old_world_size, std::uint64_t step);

}  // namespace ddl::state
