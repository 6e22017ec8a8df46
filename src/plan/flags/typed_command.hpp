// Writes the launcher's command again, for messages with a line that the user can copy.
//
// Pure. Flags come out in their full spelling and in the order of the flag table.
#pragma once

#include <string>

#include "plan/flags/requested.hpp"

namespace ddl::plan {

[[nodiscard]] std::string typed_again(const Requested& typed);
// The same with a place for another --resume, and without the secrets among the program's arguments.
[[nodiscard]] TypedCommand typed_around_resume(Requested typed);

}  // namespace ddl::plan
