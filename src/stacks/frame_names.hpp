// Turns the output of libdw and py-spy into stack frames for the user, without addresses and other noise.
//
// Unwinder and Tracer call these functions, which do no I/O.
#pragma once

#include <span>
#include <string>
#include <string_view>

#include "stacks/unwind_abi.hpp"
#include "wire/stack.hpp"

namespace ddl::stacks {

// Describes the code at one return address of a native stack.
struct NativeFrame {
    // The functions at this address, inlined ones first. Those of the C++ standard library are left out.
    wire::Frames calls;
    // The name that a thread gets if it began in this function. Empty if the function only serves to start threads.
    std::string entry;
    bool is_task = false;  // whether this is the handler through which a std::function calls its target
    bool calls_task = false;

    void add(const CodePlace& place);
};

// Builds the stack that the user sees from `frames`, which are innermost first. Of frames in the C and C++ runtimes,
// only the function that the program called is kept, and of a recursion only one cycle. The result's `thread` names the
// function that the thread was started with or, in a thread pool, its task. Threads of the same kind thus get the same
// name.
[[nodiscard]] wire::Stack native_stack(std::span<const NativeFrame* const> frames);

// Returns the frames of the main thread from the output of `py-spy dump`.
[[nodiscard]] wire::Frames frames_of_py_spy(std::string_view dump);

}  // namespace ddl::stacks
