// What a worker left in its TORCHELASTIC_ERROR_FILE, whatever state the file is in.
#pragma once

#include <optional>
#include <string>

#include "base/time.hpp"

namespace ddl::run {

// The message of either torchelastic format ({"message": {"message": …, "extraInfo": {"py_callstack": …}}} or
// {"message": "…"}); with a call stack, that. A file that is not such JSON comes back as text with a remark; a missing
// or empty one as "". Reads at most 64 KiB; never fails.
[[nodiscard]] std::string read_error_file(const std::string& path);

// How long ago a file was written last, by this machine's clock; nullopt: there is none.
[[nodiscard]] std::optional<Duration> time_since_written(const std::string& path);

}  // namespace ddl::run
