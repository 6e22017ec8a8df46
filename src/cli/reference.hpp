// Generates the command-line reference, both as Markdown (docs/reference/cli.md) and as the man page.
//
// This file does no I/O; `ddlaunch help` prints the texts. Both texts are generated from the tables of flags,
// subcommands and variables that the launcher itself uses. Only the man page has the flags' paragraphs and variables,
// the subcommands' arguments, and the rare variables and keys.
#pragma once

#include <string>

namespace ddl::cli {

[[nodiscard]] std::string markdown_reference();
[[nodiscard]] std::string man_page();

}  // namespace ddl::cli
