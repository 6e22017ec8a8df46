// Provides the line that `ddlaunch --version` prints.
//
// The line contains the commit hash. It has its own source file so that a new commit recompiles only that file.
#pragma once

#include <string_view>

namespace ddl::cli {

// Returns a line such as "ddlaunch 0.2.0 (commit 0123456789ab)", with a newline at its end. The second word is always
// the bare version number.
[[nodiscard]] std::string_view version_line();

}  // namespace ddl::cli
