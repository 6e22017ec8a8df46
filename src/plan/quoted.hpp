// How a user's text appears in a message: in quotes, on one line, cut when it is long.
#pragma once

#include <string>
#include <string_view>

#include "base/text.hpp"

namespace ddl::plan {

// An object, because a call of a function of this name with a std::string would end at std::quoted.
inline constexpr auto quoted = [](std::string_view text) -> std::string {
    constexpr std::size_t kLongest = 120;
    return "\"" + printable(text.substr(0, kLongest)) + (text.size() > kLongest ? "...\"" : "\"");
};

}  // namespace ddl::plan
