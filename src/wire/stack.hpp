// A thread's stack as a value, and the forms in which it is printed.
//
// Made in stacks/, judged in core/stacks/, and carried by agent and control messages. It holds nothing that differs
// between ranks in the same place, such as addresses or the folder of an installation. The one exception is the
// directory of a native source file, so stacks of different nodes are compared without_directories(). Pure.
#pragma once

#include <cstdint>
#include <string>
#include <vector>

#include "wire/fields.hpp"

namespace ddl::wire {

struct Frame {
    std::string function{};  // since Python 3.11 a method's includes its class
    std::string module{};  // "torch.cuda.streams", "libnccl.so.2", if stripped "a.out, build id 5e1f"; empty: not known
    std::string file{};    // of the source, in native code with its directory; likewise
    std::int64_t line = 0;  // 0: not known

    [[nodiscard]] bool is_python() const {
        return file.ends_with(".py");
    }
    friend auto operator<=>(const Frame&, const Frame&) = default;
};
DDL_FIELDS(Frame, function, module, file, line)

using Frames = std::vector<Frame>;  // innermost first

struct Stack {
    Frames frames{};
    std::string source{};  // how it was read, for people only: "native stack"
    std::string thread{};  // its name, or the function that it began in; empty: the main thread

    friend bool operator==(const Stack&, const Stack&) = default;
};
DDL_FIELDS(Stack, frames, source, thread)

// Dotted for a file of an installed package or of PyTorch; otherwise only its last part is known.
[[nodiscard]] std::string python_module(std::string_view path);
// Keeps the innermost frames whose texts take about that much.
void drop_outer_frames(Frames& frames, std::size_t bytes);
// Nodes may have built the same native program in different directories. A Python stack is returned as it is.
[[nodiscard]] Frames without_directories(Frames frames);
// Leaves out the frames through which the C++ library and run_elastic call the program, and those that only throw. If
// the thread is inside the C++ library, the function that the program has called stays. A Python stack is returned as
// it is.
[[nodiscard]] Frames without_wrappers(Frames frames);

inline constexpr std::string_view kCalledBy = " < ";

[[nodiscard]] std::string stack_heading(const Stack& stack);  // "(Python stack)", or empty
// As JSON has it: "(Python stack): load (train.py:5) < main (train.py:9)".
[[nodiscard]] std::string stack_text(const Stack& stack);
// For people, a line for each frame. A native stack is innermost first and without wrappers: load at src/data.cpp:5.
// A Python stack is outermost first, as Python prints it: File "train.py", line 5, in load.
[[nodiscard]] std::vector<std::string> stack_lines(const Frames& frames);
// For people, in one line and always innermost first: "load at src/data.cpp:5 < main at src/train.cpp:9".
[[nodiscard]] std::string call_chain(const Frames& frames);

// For texts of other programs: py-spy, and ddlaunch up to 0.2.0. Any text is accepted.
[[nodiscard]] Frame frame_at(std::string function, std::string_view place);  // "train.py:5", "libc.so.6"
[[nodiscard]] Frame parse_frame(std::string_view text);                      // "load (train.py:5)"
[[nodiscard]] Stack parse_stack(std::string_view text);                      // the reverse of stack_text()

}  // namespace ddl::wire
