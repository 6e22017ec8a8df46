// The command line of `ddlaunch ray`: flags of a launch and options of `ray start` side by side, then the command that
// runs on the first node. `ray symmetric-run` may be written in its own way.
//
// Called by cli/options. Each node's worker is `ddlaunch ray-node`, whose command line is written and read here, too.
#pragma once

#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "base/result.hpp"
#include "plan/flags/requested.hpp"
#include "plan/subcommands.hpp"

namespace ddl::cli {

inline constexpr std::string_view kRayNode = "ray-node";

struct RayWords {
    std::vector<std::string> launch;  // flags of a launch, as read_arguments() takes them
    plan::RayNode node;
    bool help = false;
    std::optional<Error> lost_value;  // see plan/flags/missing_value.hpp
};

// `words` without "ray".
[[nodiscard]] Result<RayWords> read_ray_words(const std::vector<std::string>& words);

void make_ray_launch(const RayWords& words, plan::Requested& requested);

[[nodiscard]] plan::RayNode read_ray_node(const std::vector<std::string>& words);

}  // namespace ddl::cli
