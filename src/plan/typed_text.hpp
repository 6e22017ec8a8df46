// Lines that people type, paste and save: what no eye can tell from a line end or a blank is taken for one, and a
// character that looks like another is called by its number in messages.
//
// For the grammars of flags, hostfiles and files of variables. Pure; UTF-8.
#pragma once

#include <string>
#include <string_view>
#include <vector>

namespace ddl::plan {

[[nodiscard]] std::vector<std::string_view> typed_lines(std::string_view text);  // ends: \n, \r\n, and \r alone

// Without blanks at both ends; no-break and other wide blanks, and characters without a width, are such.
[[nodiscard]] std::string_view trim_typed(std::string_view text);

// The same throughout: each of them becomes " ", those without a width go.
[[nodiscard]] std::string with_plain_blanks(std::string_view text);

// "; character 4 is U+2013" for the first one that is no printable ASCII; else empty.
[[nodiscard]] std::string unexpected_character(std::string_view text);

[[nodiscard]] constexpr bool is_digit(char c) {
    return c >= '0' && c <= '9';
}

// Names that people write in several ways. Of letters only ASCII's change.
[[nodiscard]] std::string dashed(std::string_view name);
[[nodiscard]] std::string underscored(std::string_view name);
[[nodiscard]] std::string lower_case(std::string_view text);

}  // namespace ddl::plan
