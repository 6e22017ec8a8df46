// How much of the launcher's own lines the console gets.
//
// --log-level says it; else -v means debug, and -q means warning. A variable gives way to whichever of them was typed.
#pragma once

#include "base/log_level.hpp"
#include "base/result.hpp"
#include "plan/flags/requested.hpp"

namespace ddl::plan {

// Error: the text is no level.
[[nodiscard]] Result<LogLevel> choose_log_level(const Requested& requested);

}  // namespace ddl::plan
