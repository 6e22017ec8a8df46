// Reads the text of a stack: "(Python stack): load (train.py:5) < main (train.py:9)", with or without its source.
//
// Used to blame a hang, to classify samples, and to show stacks. Agents of all releases send this form, and JSON keeps
// it. Pure; any text is accepted.
#pragma once

#include <cstdint>
#include <string>
#include <string_view>
#include <vector>

namespace ddl::core {

inline constexpr std::string_view kCalledBy = " < ";

[[nodiscard]] std::string_view source_of_stack(std::string_view stack);  // "(Python stack)", or empty
[[nodiscard]] std::string_view without_source(std::string_view stack);
[[nodiscard]] bool is_python_stack(std::string_view stack);

enum class Wait : std::uint8_t {
    kNone,
    kInBackward,  // computes gradients, then waits for the other ranks, in one native call
    kForOthers    // a collective, a barrier, a pipeline's neighbour or a device
};
[[nodiscard]] Wait wait_in(std::string_view stack);

// As Python prints a stack, outermost first: File "train.py", line 5, in load. Frames without a line stay as they are.
[[nodiscard]] std::vector<std::string> traceback_lines(std::string_view stack);

}  // namespace ddl::core
