// Supports the state of a C program that is not a tensor of fixed size: ddl_allocated() and ddl_save_and_load().
//
// A program may fill in a ddl_named_state by itself, and would leave further members uninitialised. The two functions
// therefore tag the struct that they return with an impossible value in `dimensions`, and store their extra arguments
// in `offsets`.
#pragma once

#include "ddlaunch/detail/piece_list.hpp"
#include "ddlaunch/training.h"

namespace ddl::state {

// Returns the function that lists the tensors of `given`, if `given` came from ddl_allocated() or ddl_save_and_load().
// Otherwise it returns an empty function.
[[nodiscard]] ddlaunch::detail::PieceLister lister_of_dynamic_state(const ddl_named_state& given);

}  // namespace ddl::state
