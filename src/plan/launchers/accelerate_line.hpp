// The command line of `accelerate launch`: its flags, its configuration file, defaults and worker environment.
//
// Called by cli when ddlaunch is called `accelerate`, or as `ddlaunch accelerate launch`.
// plan/launchers/accelerate_choices gathers what was asked for, plan/launchers/accelerate_environment what workers are
// told; here it is decided how many workers start where. Everything else is handed to make_plan() as a Requested.
// Starts no agent on another machine.
#pragma once

#include <string>
#include <vector>

#include "plan/launchers/accelerate_settings.hpp"
#include "plan/launchers/foreign_line.hpp"

namespace ddl::plan {

// `words` without `accelerate launch`.
[[nodiscard]] Result<Requested> through_accelerate(const std::vector<std::string>& words, const ForeignFacts& facts);

}  // namespace ddl::plan
