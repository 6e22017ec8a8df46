// The text of torchelastic's error file, by which a worker says why it fails.
//
// Pure. Written by the worker library; read by torchrun, which stops at bytes that are no UTF-8, and by
// run/workers/error_file.
#pragma once

#include <cstddef>
#include <cstdint>
#include <string>
#include <string_view>

namespace ddl::wire {

inline constexpr char kErrorFileVariable[] = "TORCHELASTIC_ERROR_FILE";
// Of the JSON text: all of it must fit into the 64 KiB that a reader takes.
inline constexpr std::size_t kMaxReportedMessage = 8 * 1024;
inline constexpr std::size_t kMaxReportedDetails = 40 * 1024;

// `details` may be empty. What is over the limits is cut and ends with "...".
[[nodiscard]] std::string error_report(std::string_view message, std::string_view details, std::int64_t unix_seconds);

}  // namespace ddl::wire
