// Replaces placeholders such as ${ddlaunch.RANK} in a worker's arguments and in the values of its environment
// variables.
//
// The prefix "ddlaunch." avoids clashes with ${RANK} or ${rank}, which a shell or OmegaConf may expand; shells reject
// names with a dot. All other text stays unchanged, so there is no escape syntax. This file does no I/O. run::Workers
// fills in the placeholders for each round, with the values from plan::place_variables().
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

// Replaces each ${ddlaunch.NAME} in `text` with the value of NAME in `values`. A placeholder with an unknown name stays
// unchanged.
[[nodiscard]] std::string fill_placeholders(std::string text, const std::vector<Variable>& values);
[[nodiscard]] std::vector<std::string> fill_placeholders(std::vector<std::string> texts,
                                                         const std::vector<Variable>& values);

// Adds a note for each argument or --env value that looks like a placeholder but will not be replaced.
void note_unfilled_placeholders(LaunchPlan& plan);

}  // namespace ddl::plan
