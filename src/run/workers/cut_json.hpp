// Makes a JSON text whose end is missing readable: the message of a large error file comes first.
#pragma once

#include <string>
#include <string_view>

namespace ddl::run {

// Stands at the end of a value that was cut.
inline constexpr std::string_view kCutMark = " (cut here)";

// `text` up to its last whole value, or into its last text, with all that is open closed. Pure; one pass.
[[nodiscard]] std::string close_cut_json(std::string_view text);

}  // namespace ddl::run
