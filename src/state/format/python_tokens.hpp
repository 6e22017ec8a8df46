// Reduces the source text of a Python module to its tokens, so that a new comment or another layout is not an edit.
//
// This code does no I/O. A digest of the result is stored with each training, so the result must stay the same from
// release to release.
#pragma once

#include <string>
#include <string_view>

namespace ddl::state {

// Returns a text that is equal for two sources if their tokens without comments are equal. It takes linear time.
//
// Comments, blank lines, spaces between tokens, line breaks in brackets or after a backslash, the kind of line ends, a
// byte order mark and the width of indentation do not count. The structure of blocks counts, and so does each byte of a
// string, including the fields of an f-string.
//
// Every byte counts in a source that cannot be split with certainty, such as one with an unclosed string or bracket,
// inconsistent indentation, or a declared encoding other than UTF-8.
[[nodiscard]] std::string python_tokens(std::string_view source);

}  // namespace ddl::state
