// Writes the named tensors of a snapshot to one safetensors file, for `ddlaunch snapshots export`.
//
// export_snapshot() blocks until the file is written, and verifies the checksum of each block that it reads. It keeps
// only one snapshot file's table of contents and a few MiB of tensor data in memory at a time. The output file appears
// under its name only when it is complete.
#pragma once

#include <string>

#include "base/result.hpp"
#include "commands/export_plan.hpp"
#include "wire/snapshot_name.hpp"

namespace ddl::commands {

[[nodiscard]] Result<ExportSummary> export_snapshot(const std::string& directory, const wire::SnapshotId& id,
                                                    const std::string& output);

}  // namespace ddl::commands
