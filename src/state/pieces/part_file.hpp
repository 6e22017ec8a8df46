// Verifies the file of one snapshot part, for the command `ddlaunch snapshots verify` and before a resume.
//
// The call blocks while it reads the whole file, and needs little memory.
#pragma once

#include <string>

#include "base/result.hpp"
#include "wire/snapshot_name.hpp"

namespace ddl::state {

// Checks the file's header, checksum and table, and that it holds the part `name`. The error says what is wrong, but
// does not include the file's name.
[[nodiscard]] Result<void> verify_part_file(const std::string& path, const wire::PartName& name);
[[nodiscard]] Result<void> verify_part_file(int file, const wire::PartName& name);

}  // namespace ddl::state
