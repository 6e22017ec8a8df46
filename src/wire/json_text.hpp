// Parses and prints JSON. nlohmann's parser and writer take seconds to compile, so only json_text.cpp instantiates
// them.
//
// The parser stops at kMaxJsonDepth. It would otherwise make an object for every bracket that another program sends,
// and 200 KB of them would keep the event loop busy for as long as a worker's death takes to be noticed.
#pragma once

#include <cstddef>
#include <string>
#include <string_view>

#include <nlohmann/json_fwd.hpp>

#include "base/result.hpp"

namespace ddl::wire {

// This is deeper than anything that is ever sent, such as a round's record within a message within a transaction.
inline constexpr std::size_t kMaxJsonDepth = 32;
// parse_cut_json() puts this at the end of a string whose rest is missing.
inline constexpr std::string_view kCutMark = " (cut here)";

// Parses `text` without throwing. If it is not valid JSON, or too deep, is_discarded() is true for the result.
[[nodiscard]] nlohmann::json parse_json(std::string_view text);
// Parses `text`, which must be an object. The error begins with `subject`, such as "agent message".
[[nodiscard]] Result<nlohmann::json> parse_json_object(std::string_view text, std::string_view subject);
// Does what parse_json() does for a text whose end may be missing, and returns the values up to the cut.
[[nodiscard]] nlohmann::json parse_cut_json(std::string_view text);

// These return one line of JSON. Bytes that are not valid UTF-8 are replaced by U+FFFD.
[[nodiscard]] std::string json_text(const nlohmann::json& value);
[[nodiscard]] std::string json_string(std::string_view text);

}  // namespace ddl::wire
