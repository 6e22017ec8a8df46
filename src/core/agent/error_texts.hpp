// Recognizes the error messages by which communication libraries report that another rank is gone or never arrived.
//
// The messages are listed in one table. Each was read in the library's source or binary, in the versions that its row
// names. last_words() uses these pure functions when it looks for the error in a worker's output.
#pragma once

#include <string_view>

#include "core/agent/last_words.hpp"

namespace ddl::core {

// Classifies a worker's error message. It never returns kNoError. `place` is the innermost line of the error's
// traceback that names a file, if there is one.
[[nodiscard]] Words kind_of_error(std::string_view error, std::string_view place = {});

// Whether the line names a GPU library together with a failure. Each program words its own checking macros, as in
// "Failed: NCCL error train.cu:9 'invalid usage'" or "GPUassert: out of memory train.cu 9".
[[nodiscard]] bool tells_of_failed_gpu_call(std::string_view line);

// Searches the last few lines of a worker's output for lines that a logger has marked as an error, such as "ERROR bad
// shard". Returns the last such line, or "". It is only a hint, because programs also log errors from which they
// recover.
[[nodiscard]] std::string last_logged_error(const std::vector<std::string>& lines);

}  // namespace ddl::core
