// Removes the files of snapshots that are no longer kept, and marks the one that must stay.
//
// Blocks; run_disk_job() calls it. A file that cannot be removed causes a warning, and fails no write.
//
// A node removes the old parts that it has written by name. It lists the directory for all else only if it does not
// find a part of the nodes before it there, so only the first two of the nodes that share a directory do.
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

// What the steps of one process share.
struct DiskWork {
    // Warns of a failure that leaves the job's parts usable. Nodes that remove the same files cause the errors that
    // are left out.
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

// Removes what the job makes obsolete. A job that rejects a snapshot moves its files to `rejected`.
void clear_directory(const DiskJob& job, const std::filesystem::path& rejected, DiskWork& work, bool must_list = false);

// Runs a job for which DiskJob::is_cleanup() holds.
void run_cleanup(const DiskJob& job, DiskWork& work);

[[nodiscard]] Result<void> mark_as_preserved(const DiskJob& job, DiskWork& work);

}  // namespace ddl::run
