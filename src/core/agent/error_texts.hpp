// The texts by which communication libraries say that another rank is gone or never came: one table.
//
// Each text was read in that library's source or binary, in the versions that its row names. Used by last_words(),
// which finds the error among a worker's lines. Pure.
#pragma once

#include <string_view>

#include "core/agent/last_words.hpp"

namespace ddl::core {

// Never kNoError. `place`: the innermost line of its traceback that names a file, if there is one.
[[nodiscard]] Words kind_of_error(std::string_view error, std::string_view place = {});

// Returns the last of a stream's final few lines that a logger has marked as an error, such as "ERROR bad shard", or
// an empty text. That is only a hint, because programs also log errors that they get over.
[[nodiscard]] std::string last_logged_error(const std::vector<std::string>& lines);

}  // namespace ddl::core
