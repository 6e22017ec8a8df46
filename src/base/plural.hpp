// Formats a number together with its noun, for messages.
#pragma once

#include <concepts>
#include <string>
#include <string_view>

namespace ddl {

// Returns a text such as "1 node" or "2 nodes". The plural is always formed by adding "s".
[[nodiscard]] std::string counted_text(std::integral auto count, std::string_view noun) {
    return std::to_string(count).append(" ").append(noun).append(count == 1 ? "" : "s");
}

}  // namespace ddl
