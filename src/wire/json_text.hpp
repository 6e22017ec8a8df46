// Parses and prints JSON. nlohmann's parser and writer take seconds to compile, so only json_text.cpp instantiates
// them.
#pragma once

#include <string>
#include <string_view>

#include <nlohmann/json_fwd.hpp>

namespace ddl::wire {

// Parses `text` without throwing. If it is not valid JSON, is_discarded() is true for the result.
[[nodiscard]] nlohmann::json parse_json(std::string_view text);

// Returns the value as one line of JSON. Bytes that are not valid UTF-8 are replaced by U+FFFD.
[[nodiscard]] std::string json_text(const nlohmann::json& value);

}  // namespace ddl::wire
