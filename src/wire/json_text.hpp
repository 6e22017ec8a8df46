// JSON values from text and to text. nlohmann's parser and writer take seconds to compile, so they are here, once.
#pragma once

#include <string>
#include <string_view>

#include <nlohmann/json_fwd.hpp>

namespace ddl::wire {

// Of text that is no JSON, a value that is_discarded().
[[nodiscard]] nlohmann::json parse_json(std::string_view text);

// On one line. Bytes that are no UTF-8 become U+FFFD.
[[nodiscard]] std::string json_text(const nlohmann::json& value);

}  // namespace ddl::wire
