// Tells from a stack whether a rank waits for other ranks.
//
// This is used to find the cause of a hang, and to classify stack samples. A frame is judged by the library that it
// belongs to, so the names that users give their own functions and files do not matter. This code does no I/O.
#pragma once

#include "wire/stack.hpp"

namespace ddl::core {

enum class Wait : std::uint8_t {
    kNone,
    kInBackward,  // in backward(), one native call that computes gradients and then waits for other ranks
    kForOthers    // waits for a collective, a barrier, a neighbour in a pipeline, or a GPU
};

[[nodiscard]] Wait wait_in(const wire::Frames& frames);
// Whether the frame is in a communication library (NCCL, MPI, Gloo, ...), or in a GPU's runtime or driver.
[[nodiscard]] bool is_in_communication_library(const wire::Frame& frame);
[[nodiscard]] bool waits_for_device(const wire::Frames& frames);
// Removes the frames inside a native waiting call, so that ranks that spin in the same call have the same stack.
// Returns false, and changes nothing, if the stack is not in such a call.
bool drop_frames_inside_wait(wire::Frames& frames);
// Returns the native call in which a Python thread waits, as under loss.item(), or nothing if it does not wait.
// `native` is the thread's native stack after drop_frames_inside_wait().
[[nodiscard]] wire::Frames wait_below_python(const wire::Stack& native);
// Whether any frame belongs to the program. This is false for a stack that only holds a state from /proc, and for one
// that breaks off inside libc.
[[nodiscard]] bool shows_program(const wire::Frames& frames);
[[nodiscard]] bool is_python_stack(const wire::Frames& frames);
// Returns the frame's function name without its class, the form that tracebacks and Python before 3.11 use.
[[nodiscard]] std::string_view bare_function(const wire::Frame& frame);

}  // namespace ddl::core
