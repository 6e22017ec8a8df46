// Decides which pieces of a native program's named state are weights, which must stay finite.
//
// Such a program names plain numbers and arrays, so only their kinds, shapes and names tell a weight from a metric. The
// StateWriter calls this function, which does no I/O. docs/reference/sick-trainings.md states the rule for users.
#pragma once

#include <set>
#include <span>
#include <string>

#include "state/api/state_listing.hpp"

namespace ddl::state {

[[nodiscard]] std::set<std::string> names_of_weights(std::span<const ListedPiece> pieces);

}  // namespace ddl::state
