// The scripts of --print-completion, for bash, zsh, fish and tcsh.
//
// Pure. A script never runs ddlaunch. A flag's values come from its placeholder: FILE, DIR, HOST, or the lower-case
// alternatives of "N|auto|cpu".
#pragma once

#include <string>
#include <string_view>

#include "base/result.hpp"

namespace ddl::cli {

// As torchrun, ddlaunch has no subcommands.
enum class CalledAs { kDdlaunch, kTorchrun };

[[nodiscard]] Result<std::string> completion_script(std::string_view shell, CalledAs called_as);

}  // namespace ddl::cli
