// Decides whether a job uses a preloader (--preload), and which environment the preloader gets. The preloader is a
// Python process that imports modules once and then forks the workers, so that they start faster.
//
// make_plan() and run::Preloader call these functions, which do no I/O and only rule preloading out. The preloader
// itself (python/preload) decides which modules to import, and whether it is safe to fork afterwards.
#pragma once

#include <string>
#include <string_view>
#include <vector>

#include "base/result.hpp"
#include "plan/launch_plan.hpp"

namespace ddl::plan {

// Parses the value of --preload, which is "auto", "off" or a comma-separated list of module names.
[[nodiscard]] Result<PreloadPlan> parse_preload(std::string_view text);

struct PreloadEnvironment {
    // The NAME=VALUE entries that are the same for every worker in every round.
    std::vector<std::string> common;
    // The names of the variables whose values differ between workers or rounds.
    std::vector<std::string> varying;
};

// Returns the preloader's environment for a Python program. If preloading is ruled out, the error gives the reason, and
// the workers are started normally. `is_binary` says that the interpreter is a real executable, not a wrapper script.
[[nodiscard]] Result<PreloadEnvironment> prepare_preload(const LaunchPlan& plan,
                                                         const std::vector<std::string>& inherited, bool is_binary);

// Whether ddlaunch may add its own sitecustomize module to the workers, and Python is certain to run that module.
[[nodiscard]] bool may_customize_python(const LaunchPlan& plan, bool is_binary);

// Whether the job may start its workers more than once, after a failure or because the set of nodes changes.
[[nodiscard]] bool may_restart(const LaunchPlan& plan);

// Whether the program's arguments may differ between workers or between rounds.
[[nodiscard]] bool arguments_vary(const LaunchPlan& plan);

}  // namespace ddl::plan
