// Files of settings, hosts and variables, read whole.
//
// For those whose name a user types: a device or a mistaken name must not fill the memory, and a pipe that nobody
// writes to must not hold up a launch without a word. What editors do to a text is undone here, so that no parser has
// to know: a byte order mark is left out, and the UTF-16 or UTF-32 behind it becomes UTF-8. No encoding is guessed, so
// the bytes of a file without a mark stay as they are.
#pragma once

#include <chrono>
#include <string>
#include <string_view>

#include "base/result.hpp"

namespace ddl {

// Error: "cannot read FILE: why", it is longer than 1 MiB, or no text. Blocks as long as the writer of a pipe takes.
[[nodiscard]] Result<std::string> read_small_file(const std::string& path);

// The same; `patience` is for the first writer of a named pipe.
[[nodiscard]] Result<std::string> read_small_file_within(const std::string& path, std::chrono::milliseconds patience);

// As read_small_file(), but any bytes, and as they are.
[[nodiscard]] Result<std::string> read_small_bytes(const std::string& path);

// Returns the text that read_small_file() makes of a file's bytes. The error names `path` and the cause: a zero byte, a
// broken character, or a converter that the system lacks. It never quotes the text, which may be a secret.
[[nodiscard]] Result<std::string> text_of_file(std::string_view bytes, const std::string& path);

[[nodiscard]] std::string_view without_utf8_mark(std::string_view text);

}  // namespace ddl
