// Expands a leading ~ and $NAME in values that no shell has read: those of a config file, of --env-file, and of
// `--flag=~/x`. Taken as they stand, such paths would make a folder that is called ~ or $HOME.
//
// The readers of those files and cli call it. It does no I/O. Unlike shell_value.hpp, it never fails and changes
// nothing else in the value, which may be a password or JSON.
#pragma once

#include <string>
#include <string_view>
#include <vector>

#include "base/result.hpp"
#include "plan/flags/requested.hpp"

namespace ddl::plan {

// Returns `text` with `home` in place of the ~ in "~" or "~/...". If `home` is empty, the text is returned unchanged.
[[nodiscard]] std::string with_home(std::string_view text, std::string_view home);

// Also replaces each $NAME and ${NAME} that is set in `environment`. If a name is there twice, the first entry counts.
[[nodiscard]] std::string with_home_and_variables(std::string_view text, const std::vector<std::string>& environment);

[[nodiscard]] bool takes_path(Flag flag);

// Applies with_home() to every path among the flags. Fails if a path still begins with ~/, or if a path from a config
// file still begins with $.
[[nodiscard]] Result<void> expand_paths(Requested& requested, const std::vector<std::string>& environment);

}  // namespace ddl::plan
