// Lists and parses the flags that NVIDIA's ft_launcher has in addition to torchrun's. It knows the flags of ft_launcher
// 0.6, and the names that they have in other releases.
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

// Maps the name of each given flag (ForeignFlag::name) to its value.
using FtFlags = std::map<std::string, Setting, std::less<>>;

[[nodiscard]] std::span<const ForeignFlag> ft_launcher_flags();

// If `word` is one of ft_launcher's own flags, reads its value from `line`, stores it in `flags` and returns true.
// Returns false for any other flag. Fails if the value is missing, or if an --ft-* flag is unknown.
[[nodiscard]] Result<bool> take_ft_flag(FlagWords& line, const FlagWord& word, FtFlags& flags);

}  // namespace ddl::plan
