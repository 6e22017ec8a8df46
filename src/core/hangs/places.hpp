// Classifies what a thread waits for from its stack trace, and selects the frames that show a user where it waits.
//
// core/stacks/waits.hpp says whether a stack waits for other ranks at all. This file does no I/O.
#pragma once

#include <optional>
#include <vector>

#include "wire/job_status.hpp"

namespace ddl::core {

// Returns at most two frames: the call that does not return, and the line of the user's program that has led to it.
// `thread` is one of the process's `threads`. If it runs only library code, the line is that of the main thread.
[[nodiscard]] wire::Stack place_in_program(const wire::Stack& thread, const std::vector<wire::Stack>& threads);
// Sets each rank's Activity::place to the thread that the failure report would choose, which compares all ranks.
void choose_places(wire::JobStatus& status);
// Puts the frames of a DataLoader's worker on top of the thread that waits for the loader, if the worker is not idle.
// `child` is the Python stack of one of the program's descendants. Returns whether `threads` has changed.
bool add_loader_worker(std::vector<wire::Stack>& threads, const wire::Frames& child);
// Returns the frames that have called the waiting function, or all frames if the stack does not wait. For a native
// stack it returns only the innermost frame of the program's own code, because native stacks may be truncated.
[[nodiscard]] wire::Frames callers_of_wait(const wire::Frames& frames);

// Whether the stack is in a call that connects the ranks, such as init_process_group.
[[nodiscard]] bool connects_to_ranks(const wire::Frames& frames);
// Whether the stack is in a call with one of these parts in its name, and that call waits for other ranks.
[[nodiscard]] bool waits_in_call(const wire::Frames& frames, std::initializer_list<std::string_view> parts);
// Whether the native stack is in a non-blocking call that programs repeat until the other ranks are done.
[[nodiscard]] bool polls_for_others(const wire::Frames& frames);
// Whether the Python stack is in the loop in which a DataLoader and its worker processes poll for each other.
[[nodiscard]] bool polls_its_loader(const wire::Frames& frames);
// Whether the Python stack is at a debugger's prompt, or waits for an editor to attach.
[[nodiscard]] bool waits_in_debugger(const wire::Frames& frames);
// Some waits look like a collective or a lock, but really depend on a disk or a server. Returns the true kind of such a
// wait, or nullopt for any other stack.
[[nodiscard]] std::optional<wire::WaitKind> wait_on_outside(const wire::Frames& frames);

}  // namespace ddl::core
