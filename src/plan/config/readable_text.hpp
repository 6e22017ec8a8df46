// What makes YAML and JSON stumble in a text that looks right.
//
// Encodings are put right where files are read (base/small_file); line ends are here, and the rest is named with its
// place. Called by the readers of plan/config/config_tree. Pure; UTF-8.
#pragma once

#include <string>
#include <string_view>

namespace ddl::plan {

[[nodiscard]] std::string with_plain_line_ends(std::string_view text);  // \r\n, and \r alone, become \n

// For a message about a whole text: "; line 2 has a no-break space in column 15" for the first character that looks
// like one of YAML's or JSON's own but is another, or a tab at the beginning of a line; else empty. Columns count
// characters. Comments (#) are passed over.
[[nodiscard]] std::string odd_line(std::string_view text);

}  // namespace ddl::plan
