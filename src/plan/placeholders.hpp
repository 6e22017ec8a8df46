// ${ddlaunch.RANK} and the like, in a worker's arguments and in the values of its variables.
//
// The prefix keeps them apart from what a program reads itself: shells reject such a name, and ${RANK} or ${rank}
// belongs to a shell or to OmegaConf. Nothing else in a text changes, so there is no escape. Pure; run::Workers fills
// them in for each round, with plan::place_variables().
#pragma once

#include <string>
#include <string_view>
#include <vector>

#include "plan/launch_plan.hpp"

namespace ddl::plan {

inline constexpr std::string_view kPlaceholderStart = "${ddlaunch.";

[[nodiscard]] inline bool has_placeholder(std::string_view text) {
    return text.find(kPlaceholderStart) != std::string_view::npos;
}

// One that names none of `values` stays.
[[nodiscard]] std::string fill_placeholders(std::string text, const std::vector<Variable>& values);
[[nodiscard]] std::vector<std::string> fill_placeholders(std::vector<std::string> texts,
                                                         const std::vector<Variable>& values);

// Adds a note for each argument or --env value that seems meant to be filled in, and is not.
void note_unfilled_placeholders(LaunchPlan& plan);

}  // namespace ddl::plan
