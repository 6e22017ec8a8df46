// --preload: whether a preloader is worth starting, and which environment it gets.
//
// Called by make_plan() and run::Preloader. Pure. It only rules out: what is imported, and whether a fork is safe
// afterwards, is decided in the preloader (python/preload).
#pragma once

#include <string>
#include <string_view>
#include <vector>

#include "base/result.hpp"
#include "plan/launch_plan.hpp"

namespace ddl::plan {

// "auto", "off" or module names between commas.
[[nodiscard]] Result<PreloadPlan> parse_preload(std::string_view text);

struct PreloadEnvironment {
    std::vector<std::string> common;   // NAME=VALUE, the same for every worker in every round
    std::vector<std::string> varying;  // the names of all others
};

// For a program that Python runs. `is_binary`: the interpreter is no script. Error: why its workers start as usual.
[[nodiscard]] Result<PreloadEnvironment> prepare_preload(const LaunchPlan& plan,
                                                         const std::vector<std::string>& inherited, bool is_binary);

// Whether a sitecustomize of ours is sure to run in the workers, and allowed to.
[[nodiscard]] bool may_customize_python(const LaunchPlan& plan, bool is_binary);

// Whether a round after the first is to be expected.
[[nodiscard]] bool may_restart(const LaunchPlan& plan);

// Between workers, or between rounds.
[[nodiscard]] bool arguments_vary(const LaunchPlan& plan);

}  // namespace ddl::plan
