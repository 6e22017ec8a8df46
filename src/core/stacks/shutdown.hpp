// Tells from the stacks of a Python process whether its script has ended, so that only its shutdown keeps it alive.
//
// run::Workers asks before a hang may end the round. Every doubt counts as a script that still runs. This code does no
// I/O.
#pragma once

#include <span>
#include <vector>

#include "wire/stack.hpp"

namespace ddl::core {

[[nodiscard]] bool any_waits_for_ranks(std::span<const wire::Frames> threads);

// `threads` has the main thread first. A main thread without frames may also belong to a Python that is starting, so it
// counts only if `is_finalizing`.
[[nodiscard]] bool shows_shutdown(const std::vector<wire::Frames>& threads, bool is_finalizing);

}  // namespace ddl::core
