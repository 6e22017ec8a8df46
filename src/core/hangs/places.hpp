// Tells from one stack what kind of wait it is in, and which of its frames show a user the place.
//
// core/stacks/waits.hpp says whether a stack waits for other ranks at all. This file does no I/O.
#pragma once

#include <optional>

#include "wire/rank_status.hpp"

namespace ddl::core {

// Returns at most two frames: the call that does not return, and the line of the user's program that has led to it.
[[nodiscard]] wire::Frames place_in_program(const wire::Frames& frames);
// Returns the frames outside the wait, or all frames if there is no wait. Of a native stack it returns only the first
// of the program's own, because such a stack may be cut short.
[[nodiscard]] wire::Frames callers_of_wait(const wire::Frames& frames);

// The stack is in a call that connects the ranks, such as init_process_group.
[[nodiscard]] bool connects_to_ranks(const wire::Frames& frames);
// The native stack is in a call that returns at once, and that a program repeats until the other ranks are done.
[[nodiscard]] bool polls_for_others(const wire::Frames& frames);
// The Python stack is in the loop in which a DataLoader and its workers wait for each other, with a short timeout.
[[nodiscard]] bool polls_its_loader(const wire::Frames& frames);
// The Python stack is at a debugger's prompt, or waits for an editor to attach.
[[nodiscard]] bool waits_in_debugger(const wire::Frames& frames);
// Some waits look like a collective or a lock, but depend on a disk or a server. Returns their true kind.
[[nodiscard]] std::optional<wire::WaitKind> wait_on_outside(const wire::Frames& frames);

}  // namespace ddl::core
