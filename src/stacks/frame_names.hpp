// Makes frames from what libdw and py-spy tell, without addresses or what means nothing to a user.
//
// Called by Unwinder and Tracer. Pure.
#pragma once

#include <span>
#include <string>
#include <string_view>

#include "stacks/unwind_abi.hpp"
#include "wire/stack.hpp"

namespace ddl::stacks {

// One return address.
struct NativeFrame {
    wire::Frames calls;    // the inlined ones first, without those of the C++ library
    std::string entry;     // its name as a thread's function; empty: it only starts threads
    bool is_task = false;  // a std::function has called it
    bool calls_task = false;

    void add(const CodePlace& place);
};

// `frames`: innermost first. Of the C and C++ runtimes only the function that was called stays, and of a recursion one
// round. Its `thread` is the function that the thread was started with, or in a pool its task. That tells
// threads of one kind.
[[nodiscard]] wire::Stack native_stack(std::span<const NativeFrame* const> frames);

[[nodiscard]] wire::Frames frames_of_py_spy(std::string_view dump);  // of the main thread

}  // namespace ddl::stacks
