#include "run/snapshots/disk_job.hpp"

#include <fcntl.h>
#include <sys/stat.h>
#include <sys/statvfs.h>
#include <unistd.h>

#include <algorithm>
#include <cerrno>
#include <cstring>
#include <filesystem>
#include <map>
#include <set>
#include <system_error>
#include <utility>

#include "base/concat.hpp"
#include "base/text.hpp"
#include "os/durable_file.hpp"
#include "os/procfs.hpp"
#include "os/write_all.hpp"
#include "run/snapshots/part_writer.hpp"
#include "run/snapshots/write_claim.hpp"

namespace ddl::run {
namespace {

// Older snapshots leave room for this many times what a node writes: for that write, and the program's own checkpoints.
constexpr std::uint64_t kRoomInWrites = 3;

// The part of `keep` just below this node's own was written by another node, which lists this directory or leaves that
// to one before it. A mistake costs only time, since the next job asks again. After kRemove there is none, so the
// parts must then be of this round, whose nodes are all there.
bool is_listed_by_another(const DiskJob& job) {
    std::uint64_t lowest = std::min(job.keep.world_size, job.first_rank);
    for (const wire::PartName& name : job.earlier) {
        lowest = name.snapshot == job.keep ? std::min(lowest, name.index) : lowest;
    }
    for (const DiskJob::Part& part : job.parts) {
        lowest = std::min(lowest, part.name.index);
    }
    const bool is_known = job.kind != DiskJob::Kind::kRemove || job.keep.run == job.subject.run;
    return is_known && lowest > 0 && lowest < job.keep.world_size &&
           ::access((job.directory + "/" + wire::to_text(wire::PartName{job.keep, lowest - 1})).c_str(), F_OK) == 0;
}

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

constexpr std::string_view kRemoveOld = "remove old snapshots";

const std::vector<std::string>& files_of_training(const DiskJob& job, DiskWork& work) {
    if (!work.listings.contains(job.directory)) {
        std::error_code error;
        for (std::filesystem::directory_iterator file(job.directory, error); file != decltype(file)();
             file.increment(error)) {
            const std::string name = file->path().filename();
            if (const auto id = wire::snapshot_in_name(name)) {
                work.listings[job.directory][id->key].push_back(name);
            }
        }
        work.warn_if_failed(error.value(), "list the snapshots", job);
    }
    return work.listings[job.directory][job.subject.key];
}

std::string preserved_mark_path(const DiskJob& job, const wire::SnapshotId& id) {
    return concat({job.directory, "/", wire::preserved_mark_name(id)});
}

bool is_removable(const DiskJob& job, const wire::SnapshotId& id) {
    return is_obsolete(job, id) && os::is_absent(preserved_mark_path(job, id));
}

// The ranks choose a second snapshot only if the first is incomplete, so that one loses its mark.
Result<void> mark_as_preserved(const DiskJob& job, DiskWork& work) {
    if (const int error = os::write_and_close(preserved_mark_path(job, job.subject), O_CREAT | O_EXCL, "")) {
        return error == EEXIST ? Result<void>() : fail(std::strerror(error));
    }
    for (const std::string& name : files_of_training(job, work)) {
        if (const auto id = wire::snapshot_in_name(name);
            id && id != job.subject && name == wire::preserved_mark_name(*id)) {
            work.warn_unless_race(os::remove_file(preserved_mark_path(job, *id)), kRemoveOld, job);
        }
    }
    return {};
}

void clear_directory(const DiskJob& job, const std::filesystem::path& rejected, DiskWork& work,
                     bool must_list = false) {
    const bool has_old_files = job.keep || job.kind == DiskJob::Kind::kRemove;
    const bool lists = must_list || job.kind == DiskJob::Kind::kReject || (has_old_files && !is_listed_by_another(job));
    for (const wire::PartName& name : job.earlier) {
        if (is_removable(job, name.snapshot)) {
            work.warn_unless_race(os::remove_file(job.directory + "/" + wire::to_text(name)), kRemoveOld, job);
        }
    }
    if (!lists) {
        return;
    }
    bool has_unmoved_files = false;
    for (const std::string& name : files_of_training(job, work)) {
        const std::string file = concat({job.directory, "/", name});
        const auto id = wire::snapshot_in_name(name);
        const bool is_rejected = job.kind == DiskJob::Kind::kReject && id == job.subject;
        if (is_rejected && wire::failed_loads_in_name(name) == 0) {  // a user may move it back
            const bool stays = ::rename(file.c_str(), (rejected / name).c_str()) != 0 && errno != ENOENT;
            work.warn_unless_race(stays ? errno : 0, "move a rejected snapshot", job);
            has_unmoved_files = has_unmoved_files || stays;
        } else if (is_rejected || (id && is_removable(job, *id))) {
            std::error_code error;
            std::filesystem::remove_all(file, error);
            work.warn_unless_race(error.value(), kRemoveOld, job);
            work.on_removed();
        }
    }
    if (has_unmoved_files) {  // the next launch must still pass over them
        const std::string mark = job.directory + "/" + wire::failed_loads_name(job.subject, wire::kMaxFailedLoads);
        work.warn_if_failed(os::write_and_close(mark, O_CREAT | O_TRUNC, ""), "mark a snapshot as rejected", job);
    }
}

static_assert(wire::StoredParts::kMark == os::kInPlaceMark);

// A part that was written in place goes before its mark, so that it never passes for a whole one.
void remove_with_marked_part(const DiskJob& job, const std::string& name, DiskWork& work) {
    const std::string path = concat({job.directory, "/", name});
    std::error_code error;
    if (path.ends_with(os::kInPlaceMark) && !os::is_absent(path)) {
        std::filesystem::remove(path.substr(0, path.size() - os::kInPlaceMark.size()), error);
    }
    if (!error) {
        std::filesystem::remove_all(path, error);
    }
    work.warn_unless_race(error.value(), kRemoveOld, job);
    work.on_removed();
}

// The claims go last, since they keep other nodes from starting on the part meanwhile.
void release_cancelled(const DiskJob& job, DiskWork& work) {
    for (const wire::PartName& part : job.cancelled) {
        const WriteClaim claim(concat({job.directory, "/", wire::to_text(part)}), job.agent);
        if (!claim.is_of_this_agent()) {
            continue;
        }
        std::vector<std::string> names = files_of_training(job, work);
        std::erase_if(names, [prefix = wire::to_text(part) + "."](const std::string& name) {
            return !name.starts_with(prefix) || !wire::is_unfinished_file(name);
        });
        std::ranges::sort(names, {},
                          [](const std::string& name) { return name.find(kClaimSuffix) != std::string::npos; });
        if (claim.is_of_this_agent()) {  // another node may have taken over during the listing
            for (const std::string& name : names) {
                remove_with_marked_part(job, name, work);
            }
        }
    }
}

// A node that still writes will tidy up later. Sampling for one spares most nodes of a large job the listing.
bool is_still_being_written(const DiskJob& job) {
    constexpr std::uint64_t kSamples = 32;
    for (std::uint64_t rank = 0; rank < job.subject.world_size; rank += 1 + job.subject.world_size / kSamples) {
        const std::string path = concat({job.directory, "/", wire::to_text(wire::PartName{job.subject, rank})});
        if (WriteClaim(path).read(0) && os::is_absent(path)) {
            return true;
        }
    }
    return false;
}

// Unfinished files of this run are left to their writers, whose writes would otherwise fail.
void remove_fragments(const DiskJob& job, DiskWork& work) {
    const std::vector<std::string>& names = files_of_training(job, work);
    if (!work.failed_actions.empty()) {  // in half a listing, complete snapshots look like fragments
        return;
    }
    wire::StoredParts parts;
    for (const std::string& name : names) {
        parts.add(name);
    }
    const std::set<wire::PartName> finished = parts.finished();
    const std::set<wire::SnapshotId> fragments = replaced_fragments(job, parts);
    for (const std::string& name : names) {
        const wire::SnapshotId id = wire::snapshot_in_name(name).value_or(wire::SnapshotId());
        const std::optional<wire::PartName> part = wire::parse_part_name(name);
        const bool is_finished = part ? finished.contains(*part) : !wire::is_unfinished_file(name);
        if (fragments.contains(id) && (is_finished || id.run < job.subject.run) &&
            os::is_absent(preserved_mark_path(job, id))) {
            remove_with_marked_part(job, name, work);
        }
    }
}

void run_cleanup(const DiskJob& job, DiskWork& work) {
    if (job.kind == DiskJob::Kind::kRemoveUnkept) {
        clear_directory(job, job.directory, work);
    } else if (job.kind == DiskJob::Kind::kRemoveCancelled) {
        release_cancelled(job, work);
    } else if (!is_still_being_written(job)) {
        remove_fragments(job, work);
    }
}

bool is_room_short(const DiskJob& job) {
    std::uint64_t bytes = 0;
    for (const DiskJob::Part& part : job.parts) {
        struct stat facts {};
        bytes += ::fstat(part.fd, &facts) == 0 ? static_cast<std::uint64_t>(facts.st_size) : 0;
    }
    struct statvfs disk {};
    const bool has_size = ::statvfs(job.directory.c_str(), &disk) == 0 && disk.f_blocks > 0;  // some mounts tell none
    return has_size && disk.f_bavail * disk.f_frsize < kRoomInWrites * bytes;
}

// A quota, and what other nodes write at the same time, show only when a write fails.
Result<void> make_room_and_write(DiskJob& job, const std::filesystem::path& target, DiskWork& work,
                                 const std::function<void(std::uint64_t)>& on_progress) {
    clear_directory(job, target, work);
    while (!job.older.empty() && is_room_short(job)) {
        job.older.pop_back();
        clear_directory(job, target, work, true);
    }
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

// Tells a worker that has moved a part to disk not to free its memory yet.
void lock_for_reading(const DiskJob::Part& part) {
    struct flock lock {};
    lock.l_type = F_RDLCK;
    if (::fcntl(part.fd, F_GET_SEALS) >= 0) {  // it is in memory
        ::fcntl(part.fd, F_SETLK, &lock);
    }
}

// Without rename, the record is copied. Returns 0 or errno.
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

// The record comes first, and the snapshots stay if it cannot be moved. Otherwise the next launch would take the
// training for an unfinished one without state.
void finish_trainings(const std::vector<DiskJob>& jobs, DiskWork& work,
                      const std::function<void(std::uint64_t)>& on_progress) {
    std::vector<DiskJob> finished;
    for (const DiskJob& job : jobs) {
        const std::string stem = concat({job.directory, "/", wire::training_name(job.subject.key)});
        const std::string record = concat({stem, wire::kRecordSuffix});
        const int error = move_record(record, concat({stem, wire::kFinishedSuffix}));
        if (error == 0 || error == ENOENT || os::is_absent(record)) {  // another node may have moved it
            finished.push_back(job);
        } else {
            work.warn_if_failed(error, "mark the training as finished", job);
        }
        on_progress(0);
    }
    for (const DiskJob& job : finished) {
        clear_directory(job, job.directory, work);
        ::rmdir(job.directory.c_str());  // a library of 0.3.0 keeps no record there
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
        // A long clean-up must not pass for a disk that hangs.
        work.on_removed = [&on_progress] {
            on_progress(0);
        };
        run_cleanup(job, work);
        return {};
    }
    if (job.kind == DiskJob::Kind::kRemove) {
        std::vector<DiskJob> jobs = std::exchange(job.further_removals, {});
        jobs.push_back(job);
        finish_trainings(jobs, work, on_progress);
        return {};
    }
    if (job.kind == DiskJob::Kind::kReject) {
        target /= wire::kRejectedFolder;
    }
    std::error_code error;
    if (std::filesystem::create_directories(target, error)) {
        const int unsynced = os::sync_directory(target / "..");  // the user may not be allowed to read the parent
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
    if (job.kind == DiskJob::Kind::kNote) {  // the keeper does not report such a job
        work.warn_if_failed(unsynced, "write the notes on a snapshot", job);
    }
    return unsynced == 0 ? Result<void>() : fail(std::strerror(unsynced));
}

}  // namespace ddl::run
