// The flags that NVIDIA's ft_launcher has beyond torchrun's: those of release 0.6, and their names in other releases.
//
// cli reads such a line as torchrun's, and offers each long flag to take_ft_flag() first. Values are only collected
// here; plan/launchers/ft_launcher_line.hpp says what they mean. Pure.
#pragma once

#include <map>
#include <span>
#include <string>

#include "plan/flags/flag_words.hpp"
#include "plan/launchers/foreign_line.hpp"

namespace ddl::plan {

using FtFlags = std::map<std::string, Setting, std::less<>>;  // by ForeignFlag::name

[[nodiscard]] std::span<const ForeignFlag> ft_launcher_flags();

// False for a flag that may be torchrun's or ddlaunch's. Errors: a missing value, or an unknown --ft-* flag.
[[nodiscard]] Result<bool> take_ft_flag(FlagWords& line, const FlagWord& word, FtFlags& flags);

}  // namespace ddl::plan
