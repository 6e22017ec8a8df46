// Reconstructs the command that the user typed, for messages that suggest a command to copy.
//
// This file does no I/O. Flags are written with their full names, in the order of the flag table. Secrets
// are hidden.
#pragma once

#include <string>

#include "plan/flags/requested.hpp"

namespace ddl::plan {

[[nodiscard]] std::string typed_again(const Requested& typed);
// Returns the user's command in two parts, between which the caller inserts a new value for --resume.
[[nodiscard]] TypedCommand typed_around_resume(Requested typed);

}  // namespace ddl::plan
