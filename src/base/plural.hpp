// A number with its noun, for messages.
#pragma once

#include <concepts>
#include <string>
#include <string_view>

namespace ddl {

// "1 node", "2 nodes"
[[nodiscard]] std::string counted_text(std::integral auto count, std::string_view noun) {
    return std::to_string(count).append(" ").append(noun).append(count == 1 ? "" : "s");
}

}  // namespace ddl
