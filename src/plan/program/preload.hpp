// --preload: whether a preloader is worth starting, and which environment it gets.
//
// Called by make_plan() and run::Preloader. Pure. It only rules out: what is imported, and whether a fork is safe
// afterwards, is decided in the preloader (run/preload/python).
#pragma once

#include <functional>
#include <string>
#include <string_view>
#include <vector>

#include "base/result.hpp"
#include "plan/launch_plan.hpp"

namespace ddl::plan {

inline constexpr std::string_view kHeavyPackages =
    "torch,torchvision,torchaudio,numpy,scipy,pandas,accelerate,transformers,deepspeed,megatron";

// "auto", "off" or module names between commas.
[[nodiscard]] Result<PreloadPlan> parse_preload(std::string_view text);

struct PreloadEnvironment {
    std::vector<std::string> common;   // NAME=VALUE, the same for every worker in every round
    std::vector<std::string> varying;  // the names of all others
};

// Of a regular file; empty for anything else.
using ReadBeginning = std::function<std::string(const std::string& path)>;

// For a program that Python runs. Error: why its workers start as usual.
[[nodiscard]] Result<PreloadEnvironment> prepare_preload(const LaunchPlan& plan,
                                                         const std::vector<std::string>& inherited,
                                                         const ReadBeginning& read);

}  // namespace ddl::plan
