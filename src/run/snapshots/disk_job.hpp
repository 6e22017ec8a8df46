// Carries out one DiskJob in a snapshot directory: writes the parts that the agent holds in memory, and removes old
// snapshots.
//
// This code blocks, so SnapshotService runs it in the helper process `ddl-snapshots`. A job succeeds when all its parts
// are durable under their final names, whichever node wrote them (part_writer.hpp). Files of other trainings, and files
// that are not named like snapshots, are left alone.
#pragma once

#include <cstdint>
#include <functional>
#include <string>

#include "base/result.hpp"
#include "core/snapshots/disk_job.hpp"

namespace ddl::run {

using core::DiskJob;
using OnDiskWarning = std::function<void(const std::string& line)>;

// Runs the job. `on_progress` is called on the caller's thread with the number of bytes of the job's parts that any
// node has written, whenever that number changes. It decreases if a part must be written again. `on_warning` gets the
// errors that do not fail the job.
[[nodiscard]] Result<void> run_disk_job(DiskJob job, const std::function<void(std::uint64_t)>& on_progress,
                                        const OnDiskWarning& on_warning = {});

}  // namespace ddl::run
