// Expands a value of .deepspeed_env. DeepSpeed hands it to each host's shell as `export NAME="VALUE"`.
//
// Knows $X, ${X}, ${X:-y} and ${X:+y}, the last two also without the colon, and backslashes. Double quotes are removed,
// and placeholders stay. Pure: it runs no command, and other shell syntax is an error.
#pragma once

#include <string>
#include <string_view>
#include <vector>

#include "base/result.hpp"
#include "plan/launch_plan.hpp"

namespace ddl::plan {

// Whether the value has a $ or a backtick. A value without them keeps even its quotes and backslashes.
[[nodiscard]] bool needs_expansion(std::string_view value);

// Puts the result in front of `environment` too, where the next line finds it. An error names the variable's source.
[[nodiscard]] Result<Variable> expand_variable(Variable variable, std::vector<std::string>& environment);

}  // namespace ddl::plan
