// Writes a snapshot of named pieces as one safetensors file, for `ddlaunch snapshots export`.
//
// Blocks. It verifies each block that it reads, and holds one part's table and a few MiB of a tensor at a time.
// The file gets its name only when it is complete.
#pragma once

#include <string>

#include "base/result.hpp"
#include "commands/export_plan.hpp"
#include "wire/snapshot_name.hpp"

namespace ddl::commands {

[[nodiscard]] Result<ExportSummary> export_snapshot(const std::string& directory, const wire::SnapshotId& id,
                                                    const std::string& output);

}  // namespace ddl::commands
