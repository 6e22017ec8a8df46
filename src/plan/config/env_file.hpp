// A file of variables for workers, as DeepSpeed's .deepspeed_env: lines NAME=VALUE.
//
// Blank lines and lines that begin with # are skipped; a leading "export ", one pair of quotes around the value, and a
// comment behind it ("A=0  # why") are taken off. Used by plan/launchers and plan/hosts; reads no file itself.
#pragma once

#include <string>
#include <string_view>
#include <vector>

#include "base/result.hpp"
#include "plan/launch_plan.hpp"

namespace ddl::plan {

[[nodiscard]] bool is_variable_name(std::string_view text);  // letters, digits, _; no digit in front

// Error: more than any program can be started with; the kernel would say "Argument list too long" and no name.
[[nodiscard]] Result<void> check_variable_size(std::string_view name, std::string_view value);

// `name` is the file's; a variable's source is "name:line". A name that is given twice is there twice, in order.
// Outside of single quotes, a leading ~ and $NAME are expanded from the earlier lines and from `environment`. Without
// an environment nothing is expanded.
[[nodiscard]] Result<std::vector<Variable>> parse_env_file(std::string_view text, const std::string& name,
                                                           std::vector<std::string> environment = {});

}  // namespace ddl::plan
