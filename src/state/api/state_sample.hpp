// Reads a small sample of a program's named state. The sample serves as a fingerprint of the initial state, by which
// trainings are told apart.
//
// The training thread calls it. For state on a CUDA device, it waits for that device's queued work.
#pragma once

#include <span>
#include <string>

#include "state/api/state_listing.hpp"

namespace ddl::state {

// Returns the pieces' total size as text, followed by up to 64 KiB of their bytes from evenly spaced ranges. If the
// CUDA driver fails to copy the bytes, the function warns and returns an empty string.
[[nodiscard]] std::string sample_of_pieces(std::span<const ListedPiece> pieces);

}  // namespace ddl::state
