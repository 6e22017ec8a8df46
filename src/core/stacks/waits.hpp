// Tells from a stack whether a rank waits for others.
//
// Used to blame a hang, and to classify samples. A frame counts by the library that it belongs to, so the names that
// users give their own functions and files do not matter. Pure.
#pragma once

#include "wire/stack.hpp"

namespace ddl::core {

enum class Wait : std::uint8_t {
    kNone,
    kInBackward,  // computes gradients, then waits for the other ranks, in one native call
    kForOthers    // a collective, a barrier, a pipeline's neighbour or a device
};

[[nodiscard]] Wait wait_in(const wire::Frames& frames);
[[nodiscard]] bool is_in_communication_library(const wire::Frame& frame);  // or in a GPU's
[[nodiscard]] bool waits_for_device(const wire::Frames& frames);
// Ranks that spin in the same call then have the same stack. False: it is no wait.
bool drop_frames_inside_wait(wire::Frames& frames);
// The call in which a thread of Python waits, as in loss.item(), from its native stack after drop_frames_inside_wait().
// Empty if it does not wait.
[[nodiscard]] wire::Frames wait_below_python(const wire::Stack& native);
// Whether any frame is the program's. False for a state from /proc, and for a stack that breaks off inside libc.
[[nodiscard]] bool shows_program(const wire::Frames& frames);
[[nodiscard]] bool is_python_stack(const wire::Frames& frames);
// Without its class, as tracebacks and Pythons before 3.11 have it.
[[nodiscard]] std::string_view bare_function(const wire::Frame& frame);

}  // namespace ddl::core
