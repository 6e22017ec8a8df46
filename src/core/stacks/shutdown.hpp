// Tells from the stacks of a Python process whether its script has ended, so that only its shutdown keeps it alive.
//
// run::Workers asks before a hang may end the round. Every doubt counts as a script that still runs. This code does no
// I/O.
#pragma once

#include <span>
#include <string_view>
#include <vector>

#include "wire/stack.hpp"

namespace ddl::core {

[[nodiscard]] bool any_waits_for_ranks(std::span<const wire::Frames> threads);

// `threads` has the main thread first. A main thread without frames may also belong to a Python that is starting, so it
// counts only if `is_finalizing`.
[[nodiscard]] bool shows_shutdown(const std::vector<wire::Frames>& threads, bool is_finalizing);

// Whether the main thread waits for the threads and multiprocessing children that the script has not joined.
[[nodiscard]] bool joins_at_exit(const wire::Frames& main);

// Whether such a thread or child may be the one that trains. That is so if it is in PyTorch's training code, or if it
// runs code of the file `script` and does not just wait at a queue or an event.
[[nodiscard]] bool may_train(wire::Frames frames, std::string_view script);

}  // namespace ddl::core
