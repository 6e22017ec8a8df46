// One of ddlaunch's own flags as it was typed, among its own words or among those of another launcher's line.
//
// Pure. Called by cli and by the readers of other launchers' lines (plan/launchers/foreign_line.hpp).
#pragma once

#include <string>
#include <string_view>

#include "base/result.hpp"
#include "plan/flags/requested.hpp"

namespace ddl::plan {

// Why nobody can have typed that value of the flag; "" if somebody can (plan/pasted_text.hpp).
[[nodiscard]] std::string why_value_pasted(Flag flag, std::string_view text);

// Adds a flag with its value ("1" for a switch). Refuses --env without a name, and characters that nobody types.
[[nodiscard]] Result<void> set_typed(Requested& requested, Flag flag, std::string text);

// Adds `own` to what another launcher's line means. They go before what that launcher does unasked, not before its own
// flags: those say the same by the name that its users know.
[[nodiscard]] Result<void> add_own_flags(Requested& line, const Requested& own);

}  // namespace ddl::plan
