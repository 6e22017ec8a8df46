// Expands the shell variables in a value from a .deepspeed_env file. Users rely on this expansion because DeepSpeed
// passes each line to a shell on each host, as `export NAME="VALUE"`.
//
// The supported syntax is $X, ${X}, ${X:-y}, ${X:+y}, the last two without the colon, and backslash escapes. Double
// quotes are removed, and ${ddlaunch.NAME} placeholders stay unchanged. Any other shell syntax is an error. This file
// does no I/O and runs no command.
#pragma once

#include <string>
#include <string_view>
#include <vector>

#include "base/result.hpp"
#include "plan/launch_plan.hpp"

namespace ddl::plan {

// Whether the value has a $ or a backtick. A value without them keeps even its quotes and backslashes.
[[nodiscard]] bool needs_expansion(std::string_view value);

// Returns `variable` with its value expanded from `environment`. The result is also inserted at the front of
// `environment`, so that later lines of the file can refer to it. An error says where the variable was defined.
[[nodiscard]] Result<Variable> expand_variable(Variable variable, std::vector<std::string>& environment);

}  // namespace ddl::plan
