// Lets a test write a stack as the text that wire::stack_text() makes of it.
#pragma once

#include <algorithm>
#include <string_view>

#include "wire/stack.hpp"

namespace ddl::wire {

// Parses a text such as "(Python stack): load (train.py:5) < main (train.py:9)". The heading is optional.
inline Stack parse_stack(std::string_view text) {
    constexpr std::string_view kSeparator = " < ";
    Stack stack;
    if (const std::size_t end = text.find("): "); text.starts_with('(') && end != std::string_view::npos) {
        stack.source = text.substr(1, end - 1);
        text.remove_prefix(end + 3);
    }
    while (!text.empty()) {
        const std::string_view frame = text.substr(0, text.find(kSeparator));
        stack.frames.push_back(parse_frame(frame));
        text.remove_prefix(std::min(text.size(), frame.size() + kSeparator.size()));
    }
    return stack;
}

}  // namespace ddl::wire
