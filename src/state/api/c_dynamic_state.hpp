// The state of a C program that is no fixed tensor: ddl_allocated() and ddl_save_and_load().
//
// The layout of ddl_named_state is released. These two calls therefore mark their result by an impossible number of
// dimensions, and keep their further arguments in its `offsets`.
#pragma once

#include "ddlaunch/detail/piece_list.hpp"
#include "ddlaunch/training.h"

namespace ddl::state {

// Returns an empty function if neither call has made `given`.
[[nodiscard]] ddlaunch::detail::PieceLister lister_of_dynamic_state(const ddl_named_state& given);

}  // namespace ddl::state
