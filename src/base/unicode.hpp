// Decodes and validates UTF-8, and escapes text for JSON. The worker library uses these functions too, so they need no
// package.
#pragma once

#include <cstddef>
#include <string>
#include <string_view>

namespace ddl {

struct Character {
    char32_t value = 0;
    std::size_t size = 1;  // bytes
    bool valid = true;     // false: a byte that is no UTF-8, by itself
};

[[nodiscard]] Character first_character(std::string_view text);  // of UTF-8 that is not empty
[[nodiscard]] bool is_utf8(std::string_view text);

// For what JSON must carry unchanged: a byte that is no UTF-8 becomes "\xe9".
[[nodiscard]] std::string escape_invalid_bytes(std::string_view text);

// Returns what stands between the quotes of a JSON string. A byte that is not UTF-8 becomes U+FFFD. Beyond what JSON
// requires, this escapes the control characters that a terminal would act on, and "<", which could end a <script>
// element in the status page. A result that does not fit into `limit` bytes is cut, and ends with "...".
[[nodiscard]] std::string escape_for_json(std::string_view text, std::size_t limit = std::string::npos);

}  // namespace ddl
