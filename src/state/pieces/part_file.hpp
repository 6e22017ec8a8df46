// Checks the file of a snapshot's part, for `ddlaunch snapshots verify` and for a resume.
//
// Blocks while it reads the whole file, and needs little memory.
#pragma once

#include <string>

#include "base/result.hpp"
#include "wire/snapshot_name.hpp"

namespace ddl::state {

// The error says what is wrong, without the file's name.
[[nodiscard]] Result<void> verify_part_file(const std::string& path, const wire::PartName& name);
[[nodiscard]] Result<void> verify_part_file(int file, const wire::PartName& name);

}  // namespace ddl::state
