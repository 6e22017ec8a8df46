// Generates the shell completion scripts that --print-completion prints for bash, zsh, fish and tcsh.
//
// This file does no I/O, and the generated scripts never run ddlaunch. The values that a script offers for a flag
// follow from the flag's placeholder in the help: FILE, DIR and HOST complete to files, directories and hosts, and a
// list such as "N|auto|cpu" completes to its lower-case alternatives.
#pragma once

#include <string>
#include <string_view>

#include "base/result.hpp"

namespace ddl::cli {

// The command name that a script completes. When ddlaunch is called under the name torchrun, it has no subcommands.
enum class CalledAs { kDdlaunch, kTorchrun };

[[nodiscard]] Result<std::string> completion_script(std::string_view shell, CalledAs called_as);

}  // namespace ddl::cli
