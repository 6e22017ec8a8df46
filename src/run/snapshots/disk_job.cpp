#include "run/snapshots/disk_job.hpp"

#include <fcntl.h>
#include <sys/stat.h>
#include <sys/statvfs.h>
#include <unistd.h>

#include <algorithm>
#include <cerrno>
#include <cstring>
#include <filesystem>
#include <system_error>
#include <utility>

#include "base/concat.hpp"
#include "os/durable_file.hpp"
#include "os/procfs.hpp"
#include "os/snapshot_directory.hpp"
#include "os/write_all.hpp"
#include "run/snapshots/disk_cleanup.hpp"
#include "run/snapshots/part_writer.hpp"

namespace ddl::run {
namespace {

bool is_room_short(const DiskJob& job) {
    std::uint64_t bytes = job.next_write_bytes;
    for (const DiskJob::Part& part : job.parts) {
        struct stat facts {};
        bytes += ::fstat(part.fd, &facts) == 0 ? static_cast<std::uint64_t>(facts.st_size) : 0;
    }
    struct statvfs disk {};
    // Some mounts report no size.
    const bool has_size = ::statvfs(job.directory.c_str(), &disk) == 0 && disk.f_blocks > 0;
    return has_size && disk.f_bavail * disk.f_frsize < core::kRoomInWrites * bytes;
}

// Removes the older snapshots, from the oldest on, as long as the disk is short of space.
void remove_older_until_room(DiskJob& job, const std::filesystem::path& target, DiskWork& work) {
    while (!job.older.empty() && is_room_short(job)) {
        job.older.pop_back();
        clear_directory(job, target, work, true);
    }
}

// Removes old snapshots as needed, then writes the job's parts. The free space does not reveal a quota or the
// concurrent writes of other nodes, so after ENOSPC or EDQUOT all of `job.older` is removed and the write is retried.
Result<void> make_room_and_write(DiskJob& job, const std::filesystem::path& target, DiskWork& work,
                                 const std::function<void(std::uint64_t)>& on_progress) {
    clear_directory(job, target, work);
    remove_older_until_room(job, target, work);
    std::uint64_t reported = 0;
    const auto report_change = [&reported, &on_progress](std::uint64_t bytes) {
        if (std::exchange(reported, bytes) != bytes) {
            on_progress(bytes);
        }
    };
    int error = write_parts(target, job.parts, report_change, job.agent);
    if ((error == ENOSPC || error == EDQUOT) && !job.older.empty()) {
        job.older.clear();
        clear_directory(job, target, work, true);
        error = write_parts(target, job.parts, report_change, job.agent);
    }
    if (error == 0) {
        return {};
    }
    if (error == kMarkStays) {
        return fail("files cannot be removed there (Mountpoint for S3 needs --allow-delete and --allow-overwrite)");
    }
    if (error == ENODATA) {
        return fail("the program needed its memory during the write");
    }
    return fail(error == kOtherWritersFailed ? "several other nodes have failed to write it" : std::strerror(error));
}

// Takes a read lock on a part that is in memory. The lock tells a worker that has moved the part to disk that it must
// not free the memory yet.
void lock_for_reading(const DiskJob::Part& part) {
    struct flock lock {};
    lock.l_type = F_RDLCK;
    // Only a file in memory supports seals.
    if (::fcntl(part.fd, F_GET_SEALS) >= 0) {
        ::fcntl(part.fd, F_SETLK, &lock);
    }
}

// Renames a training's record file. If the rename fails, as on a file system that lacks it, the file is copied and then
// removed. Returns 0 or errno.
int move_record(const std::string& from, const std::string& to) {
    if (::rename(from.c_str(), to.c_str()) == 0) {
        return 0;
    }
    const int refusal = errno;
    const std::string text = os::read_whole(from).value_or("");
    const auto fill = [&text](int file, bool /*in_order*/) {
        return os::write_all(file, text);
    };
    const int error = text.empty() ? refusal : os::DurableWriter().write(to, fill);
    return error != 0 ? error : os::remove_file(from);
}

// Whether other nodes have finished the job's training in this directory. A node that was cut off does not know that,
// and nobody would remove what it writes there.
bool has_finished_elsewhere(const DiskJob& job) {
    const std::string stem = concat({job.directory, "/", wire::training_name(job.subject.key)});
    return os::is_absent(concat({stem, wire::kRecordSuffix})) &&
           ::access(concat({stem, wire::kFinishedSuffix}).c_str(), F_OK) == 0 && is_unpreserved(job, job.subject);
}

// Marks each job's training as finished by renaming its record file, and then removes its snapshots. If the record
// cannot be renamed, the snapshots stay. Otherwise the next launch would find an unfinished training without state.
void finish_trainings(const std::vector<DiskJob>& jobs, DiskWork& work,
                      const std::function<void(std::uint64_t)>& on_progress) {
    std::vector<DiskJob> finished;
    for (const DiskJob& job : jobs) {
        const std::string stem = concat({job.directory, "/", wire::training_name(job.subject.key)});
        const std::string record = concat({stem, wire::kRecordSuffix});
        const int error = move_record(record, concat({stem, wire::kFinishedSuffix}));
        // If the record is gone, another node may have renamed it already.
        if (error == 0 || error == ENOENT || os::is_absent(record)) {
            finished.push_back(job);
        } else {
            work.warn_if_failed(error, "mark the training as finished", job);
        }
        on_progress(0);
    }
    for (const DiskJob& job : finished) {
        clear_directory(job, job.directory, work);
        // The directory is empty if the training's record was never written.
        os::remove_snapshot_directory_if_empty(job.directory);
        on_progress(0);
    }
}

}  // namespace

Result<void> run_disk_job(DiskJob job, const std::function<void(std::uint64_t)>& on_progress,
                          const OnDiskWarning& on_warning) {
    DiskWork work{on_warning};
    std::ranges::for_each(job.parts, lock_for_reading);
    std::filesystem::path target = job.directory;
    if (job.kind == DiskJob::Kind::kFree) {
        return {};
    }
    if (job.is_cleanup()) {
        // Report progress after each removal, so that a long cleanup is not mistaken for a hanging disk.
        work.on_removed = [&on_progress] {
            on_progress(0);
        };
        run_cleanup(job, work);
        if (job.kind == DiskJob::Kind::kRemoveUnkept) {
            remove_older_until_room(job, target, work);
        }
        return {};
    }
    if (job.kind == DiskJob::Kind::kRemove) {
        std::vector<DiskJob> jobs = std::exchange(job.further_removals, {});
        jobs.push_back(job);
        finish_trainings(jobs, work, on_progress);
        return {};
    }
    if (job.kind != DiskJob::Kind::kMark && has_finished_elsewhere(job)) {
        return fail("the other nodes have finished this training");
    }
    if (job.kind == DiskJob::Kind::kReject) {
        target /= wire::kRejectedFolder;
    }
    std::error_code error;
    if (target == job.directory ? os::create_snapshot_directory(target, error)
                                : std::filesystem::create_directories(target, error)) {
        // Sync the parent directory. EACCES is ignored, because the user may not be allowed to read the parent.
        const int unsynced = os::sync_directory(target / "..");
        work.warn_if_failed(unsynced == EACCES ? 0 : unsynced, "sync the new directory", job);
    } else if (error) {
        return fail(error.message());
    }
    if (job.kind != DiskJob::Kind::kNote) {
        Result<void> written = job.kind == DiskJob::Kind::kMark ? mark_as_preserved(job, work)
                                                                : make_room_and_write(job, target, work, on_progress);
        if (!written) {
            return written;
        }
    }
    for (const auto& [name, text] : job.small_files) {
        work.warn_if_failed(os::write_and_close(target / name, O_CREAT | O_TRUNC, text),
                            "write the notes on a snapshot", job);
    }
    const int unsynced = os::sync_directory(target);
    // SnapshotKeeper does not report the failure of a kNote job, so warn here.
    if (job.kind == DiskJob::Kind::kNote) {
        work.warn_if_failed(unsynced, "write the notes on a snapshot", job);
    }
    return unsynced == 0 ? Result<void>() : fail(std::strerror(unsynced));
}

}  // namespace ddl::run
