// Removes the files of snapshots that are no longer kept, and marks the snapshot that must be preserved.
//
// These functions block, and run_disk_job() calls them. A file that cannot be removed causes a warning, but does not
// fail a write.
//
// A node removes the old parts that it wrote itself by name. To find other old files, it must list the directory. It
// skips that listing if the directory has a part of the preceding node, so of the nodes that share a directory, only
// the first two list it.
#pragma once

#include <cerrno>
#include <cstring>
#include <filesystem>
#include <functional>
#include <map>
#include <set>
#include <string>
#include <string_view>
#include <vector>

#include "base/concat.hpp"
#include "base/text.hpp"
#include "run/snapshots/disk_job.hpp"

namespace ddl::run {

// The state that all steps of one disk helper process share: warnings already given, and cached directory listings.
struct DiskWork {
    // Warns of a failure that leaves the job's parts usable. ESTALE, ENOTEMPTY and EBUSY are ignored, because they
    // occur when several nodes remove the same files at once.
    void warn_unless_race(int error, std::string_view action, const DiskJob& job) {
        if (error != ESTALE && error != ENOTEMPTY && error != EBUSY) {
            warn_if_failed(error, action, job);
        }
    }
    void warn_if_failed(int error, std::string_view action, const DiskJob& job) {
        if (error != 0 && error != ENOENT && failed_actions.insert(action).second && on_warning) {
            on_warning(concat({"cannot ", action, " in ", printable(job.directory), ": ", std::strerror(error)}));
        }
    }

    OnDiskWarning on_warning;
    std::set<std::string_view> failed_actions{};
    // The names of the snapshots' files, by directory and training. A process lists each directory only once.
    std::map<std::string, std::map<wire::TrainingKey, std::vector<std::string>>> listings{};
    std::function<void()> on_removed = [] {
    };
};

// Removes the snapshots that `job` makes obsolete. If `job` rejects a snapshot, that snapshot's files are moved to the
// folder `rejected`. `must_list` forces a listing of the directory, even if another node would list it.
void clear_directory(const DiskJob& job, const std::filesystem::path& rejected, DiskWork& work, bool must_list = false);

// Runs a job for which DiskJob::is_cleanup() holds.
void run_cleanup(const DiskJob& job, DiskWork& work);

[[nodiscard]] bool is_unpreserved(const DiskJob& job, const wire::SnapshotId& id);
[[nodiscard]] Result<void> mark_as_preserved(const DiskJob& job, DiskWork& work);

}  // namespace ddl::run
