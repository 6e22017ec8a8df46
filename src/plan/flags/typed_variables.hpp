// --env NAME=VALUE for a variable that ddlaunch sets itself: refused, with the flag that does what is wanted.
//
// Which these are is not listed here: worker_environment() is asked what becomes of each, so that the two cannot
// differ. Only what somebody typed is refused; lines of files (--config, .deepspeed_env) are written for more than one
// launch and cost a note. Called by make_plan(), and by make_remote_plan() for agents that get variables in another
// way.
#pragma once

#include <string>
#include <vector>

#include "base/result.hpp"
#include "plan/launch_plan.hpp"

namespace ddl::plan {

inline constexpr char kTypedVariable[] = "--env";  // Variable::source of those

// Returns the notes. `plan` is whole but for its notes.
[[nodiscard]] Result<std::vector<std::string>> check_typed_variables(const std::vector<Variable>& asked_for,
                                                                     const LaunchPlan& plan);

}  // namespace ddl::plan
