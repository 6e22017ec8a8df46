// Represents a thread's call stack as a plain value, and formats it for output.
//
// The code in stacks/ reads stacks, core/stacks/ analyses them, and agent and control messages carry them. A Stack
// holds no addresses or installation folders, so ranks at the same place in the program have equal stacks. The
// exception is the directory of a native source file, so apply without_directories() before comparing stacks of
// different nodes. This code does no I/O.
#pragma once

#include <cstdint>
#include <string>
#include <vector>

#include "wire/fields.hpp"

namespace ddl::wire {

struct Frame {
    std::string function{};  // Since Python 3.11, the name of a method includes its class.
    // The Python module or the binary, such as "torch.cuda.streams" or "libnccl.so.2", or empty if it is unknown. A
    // stripped binary is named like "a.out, build id 5e1f".
    std::string module{};
    std::string file{};     // The source file, or empty if it is unknown. For native code it includes the directory.
    std::int64_t line = 0;  // The line in `file`, or 0 if it is unknown.

    [[nodiscard]] bool is_python() const {
        return file.ends_with(".py");
    }
    friend auto operator<=>(const Frame&, const Frame&) = default;
};
DDL_FIELDS(Frame, function, module, file, line)

using Frames = std::vector<Frame>;  // innermost first

struct Stack {
    Frames frames{};
    std::string source{};  // Tells the user how the stack was read, such as "native stack". It is only displayed.
    std::string thread{};  // The thread's name or its start function. It is empty for the main thread.

    friend bool operator==(const Stack&, const Stack&) = default;
};
DDL_FIELDS(Stack, frames, source, thread)

// Returns the module name for a Python source file. A file of an installed package or of PyTorch gets its full dotted
// name. For any other file, only the last component of the name is known.
[[nodiscard]] std::string python_module(std::string_view path);
// Drops the outermost frames, so that the text of the remaining frames takes about `bytes` bytes at most.
void drop_outer_frames(Frames& frames, std::size_t bytes);
// Removes the directories from the source paths of a native stack, because nodes may have built the same program in
// different directories. A Python stack is returned unchanged.
[[nodiscard]] Frames without_directories(Frames frames);
// Leaves out the frames through which the C++ library and run_elastic call the program, and those that only throw. If
// the thread is inside the C++ library, the function that the program has called stays. A Python stack is returned as
// it is.
[[nodiscard]] Frames without_wrappers(Frames frames);

inline constexpr std::string_view kCalledBy = " < ";

// Returns a heading such as "(Python stack)", or "" if the stack has no `source`.
[[nodiscard]] std::string stack_heading(const Stack& stack);
// Returns the stack as it appears in JSON output: "(Python stack): load (train.py:5) < main (train.py:9)".
[[nodiscard]] std::string stack_text(const Stack& stack);
// Formats a stack for people, with one line per frame. A native stack is listed innermost first and without wrapper
// frames, like `load at src/data.cpp:5`. A Python stack is listed outermost first, as Python prints it, like `File
// "train.py", line 5, in load`.
[[nodiscard]] std::vector<std::string> stack_lines(const Frames& frames);
// Formats a stack for people as one line, always innermost first: "load at src/data.cpp:5 < main at src/train.cpp:9".
[[nodiscard]] std::string call_chain(const Frames& frames);

// The following functions parse the frames that py-spy or Python has printed. They accept any text.
//
// Makes a frame from a function's name and a place such as "train.py:5" or "libc.so.6".
[[nodiscard]] Frame frame_at(std::string function, std::string_view place);
// Parses the text of one frame, such as "load (train.py:5)".
[[nodiscard]] Frame parse_frame(std::string_view text);

}  // namespace ddl::wire
