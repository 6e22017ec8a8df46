// The flags that NVIDIA's ft_launcher has beyond torchrun's: those of release 0.6, and their names in other releases.
//
// cli parses an ft_launcher command as it does torchrun's, but offers each long flag to take_ft_flag() first. This file
// only collects the values, and does no I/O. plan/launchers/ft_launcher_line.hpp interprets them.
#pragma once

#include <map>
#include <span>
#include <string>

#include "plan/flags/flag_words.hpp"
#include "plan/launchers/foreign_line.hpp"

namespace ddl::plan {

using FtFlags = std::map<std::string, Setting, std::less<>>;  // by ForeignFlag::name

[[nodiscard]] std::span<const ForeignFlag> ft_launcher_flags();

// Returns false if the flag is not one of ft_launcher's own. Errors: a missing value, or an unknown --ft-* flag.
[[nodiscard]] Result<bool> take_ft_flag(FlagWords& line, const FlagWord& word, FtFlags& flags);

}  // namespace ddl::plan
