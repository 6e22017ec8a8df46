// What the process `ddl-snapshots` does in a directory of snapshots: it writes held parts, and removes old ones.
//
// Blocks; SnapshotService runs it in a helper process. A job succeeds when all its parts are durable under their final
// names, whichever node wrote them (part_writer.hpp). Files of other trainings, and with other names, are left alone.
#pragma once

#include <cstdint>
#include <functional>
#include <string>

#include "base/result.hpp"
#include "core/snapshots/disk_job.hpp"

namespace ddl::run {

using core::DiskJob;
using OnDiskWarning = std::function<void(const std::string& line)>;

// `on_progress` gets the bytes of the job's parts that any node has written, on the caller's thread, when they have
// changed. They fall if a part has to be begun again. `on_warning` hears of errors that do not fail the job.
[[nodiscard]] Result<void> run_disk_job(DiskJob job, const std::function<void(std::uint64_t)>& on_progress,
                                        const OnDiskWarning& on_warning = {});

}  // namespace ddl::run
