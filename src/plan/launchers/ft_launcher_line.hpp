// Translates what NVIDIA's ft_launcher adds to torchrun (flags, a YAML file and defaults) into ddlaunch's flags.
//
// The command-line parser in src/cli calls with_ft_flags(). Timeouts are passed to the workers, where an import hook
// (run/snapshots/trainer_hook.hpp) replaces ft_launcher's RankMonitorClient, so ddlaunch opens no rank monitor sockets.
// Files are read only through ForeignFacts.
#pragma once

#include <string_view>

#include "plan/launchers/ft_launcher_flags.hpp"

namespace ddl::plan {

// This environment variable passes the timeouts to the workers as a JSON object, in seconds. Its keys are
// "initial_heartbeat", "heartbeat", "out_of_section", and "sections", which maps section names to timeouts. A missing
// key means no limit. Every ft_launcher job sets the variable, so it also identifies such jobs.
inline constexpr std::string_view kFtTimeoutsVariable = "DDLAUNCH_FT_TIMEOUTS";

// Returns `requested` with ft_launcher's flags and defaults applied. `requested` must already hold the settings from
// the other flags, the environment and --config, because those override ft_launcher's defaults.
[[nodiscard]] Result<Requested> with_ft_flags(Requested requested, FtFlags flags, const ForeignFacts& facts);

}  // namespace ddl::plan
