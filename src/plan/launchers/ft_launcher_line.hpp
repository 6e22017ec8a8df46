// Translates what NVIDIA's ft_launcher adds to torchrun (flags, a YAML file and defaults) into ddlaunch's flags.
//
// Called by cli. Timeouts go to the workers, where the import hook (run/snapshots/trainer_hook.hpp) stands in for that
// launcher's RankMonitorClient. ddlaunch opens no rank monitor sockets. Files are read through ForeignFacts.
#pragma once

#include <string_view>

#include "plan/launchers/ft_launcher_flags.hpp"

namespace ddl::plan {

// Holds timeouts in seconds as a JSON object: "initial_heartbeat", "heartbeat", "out_of_section", and "sections" with
// one for each section name. A missing key means no limit. The variable is always set, so it marks ft_launcher jobs.
inline constexpr std::string_view kFtTimeoutsVariable = "DDLAUNCH_FT_TIMEOUTS";

// `requested` must already hold the other flags, the variables and --config, which override ft_launcher's defaults.
[[nodiscard]] Result<Requested> with_ft_flags(Requested requested, FtFlags flags, const ForeignFacts& facts);

}  // namespace ddl::plan
