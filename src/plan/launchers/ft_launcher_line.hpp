// What a line of NVIDIA's ft_launcher means beyond torchrun's: its own flags, its YAML file and its defaults.
//
// Called by cli. Timeouts go to the workers, where the import hook (run/snapshots/trainer_hook.hpp) stands in for that
// launcher's RankMonitorClient. Its sockets are never served. Files are read through ForeignFacts.
#pragma once

#include <string_view>

#include "plan/launchers/ft_launcher_flags.hpp"

namespace ddl::plan {

// A JSON object of seconds, with the optional keys "initial_heartbeat", "heartbeat", "out_of_section" and "sections",
// which is an object by name. What has no key has no limit. Every such line sets it, and so it marks these jobs.
inline constexpr std::string_view kFtTimeoutsVariable = "DDLAUNCH_FT_TIMEOUTS";

// `requested` has the rest of the line, and its variables and --config, since those go before a default.
[[nodiscard]] Result<Requested> with_ft_flags(Requested requested, FtFlags flags, const ForeignFacts& facts);

}  // namespace ddl::plan
