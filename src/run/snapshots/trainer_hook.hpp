// Sets the variables that make each worker's Python load ddlaunch's import hook, for --snapshots and ft_launcher jobs.
//
// main() calls this after make_plan(). The hook is part of the Python package that was installed with this launcher
// (python/README.md). No file is written, and no Python is started.
#pragma once

#include "base/result.hpp"
#include "plan/host_facts.hpp"
#include "plan/launch_plan.hpp"

namespace ddl::run {

// Returns the path of the folder `_hook` in the Python package that was installed with this launcher.
[[nodiscard]] Result<std::string> find_hook_folder();

// Returns the variables that make each Python below a worker load the hook in `folder`. `cause` is for --dry-run.
[[nodiscard]] std::vector<plan::Variable> variables_for_hook(const plan::LaunchPlan& plan,
                                                             const std::vector<std::string>& inherited,
                                                             const std::string& folder, const std::string& cause);

// Returns `plan` with the hook's variables added, if the job needs the hook. Fails if the Python package is missing,
// or if its path contains ':' and so cannot be in PYTHONPATH.
[[nodiscard]] Result<plan::LaunchPlan> with_trainer_hook(plan::LaunchPlan plan, const plan::HostFacts& host);

}  // namespace ddl::run
