// A line that starts workers: ddlaunch's own, or that of another launcher with ddlaunch in front.
//
// Called by parse() once it is known that no sub-command is meant. Knows where ddlaunch's own flags may stand: before
// or behind the other launcher's name. Which names there are says plan/launchers/launcher_line.hpp.
#pragma once

#include <string>
#include <vector>

#include "cli/options.hpp"
#include "plan/launchers/launcher_line.hpp"

namespace ddl::cli {

// Whatever stands behind `ddlaunch`.
[[nodiscard]] Result<Command> parse_line(const std::vector<std::string>& words,
                                         const std::vector<std::string>& environment, const plan::YamlSource& yaml);

// ddlaunch's own flags and a program.
[[nodiscard]] Result<Command> parse_launch(const std::vector<std::string>& words,
                                           const std::vector<std::string>& environment);

// `own`: flags that stood before the launcher's name.
[[nodiscard]] Result<Command> parse_launcher(const plan::LauncherLine& line, plan::Requested own,
                                             const std::vector<std::string>& environment, const plan::YamlSource& yaml);

}  // namespace ddl::cli
