// Says where the launcher's file was when the launcher started.
//
// An upgrade may rename or remove that file while a job runs, as pip does, and /proc/self/exe then names another place.
// So that link is read only once, and main() calls own_program() before anything else.
#pragma once

#include <string>
#include <string_view>

namespace ddl::os {

// Executing this path starts the running launcher again, even after its file was removed.
inline constexpr std::string_view kRunningProgram = "/proc/self/exe";

// Returns the launcher's absolute path, or an empty string if /proc does not tell it.
[[nodiscard]] const std::string& own_program();
[[nodiscard]] std::string own_folder();

// Returns the argv[0] for a child that executes kRunningProgram. The child learns the launcher's folder from it.
[[nodiscard]] std::string name_for_own_child();

}  // namespace ddl::os
