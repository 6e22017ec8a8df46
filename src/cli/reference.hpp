// The command-line reference, as docs/reference/cli.md and as the man page.
//
// Pure. Both are made from the tables that the launcher itself uses, and printed by `ddlaunch help`.
#pragma once

#include <string>

namespace ddl::cli {

[[nodiscard]] std::string markdown_reference();
[[nodiscard]] std::string man_page();

}  // namespace ddl::cli
