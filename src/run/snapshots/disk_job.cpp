#include "run/snapshots/disk_job.hpp"

#include <fcntl.h>
#include <sys/stat.h>
#include <sys/statvfs.h>
#include <unistd.h>

#include <algorithm>
#include <cerrno>
#include <chrono>
#include <cstring>
#include <filesystem>
#include <system_error>
#include <thread>

#include "base/concat.hpp"
#include "os/fd.hpp"
#include "os/renaming.hpp"
#include "os/write_all.hpp"

namespace ddl::run {
namespace {

constexpr std::size_t kDiskPieceBytes = std::size_t{1} << 20U;
constexpr off_t kSyncEveryBytes = off_t{256} << 20U;  // bounds the last sync, during which nothing shows progress
// Older snapshots leave room for this many times what a node writes: for that write, and the program's own checkpoints.
constexpr std::uint64_t kRoomInWrites = 3;
constexpr auto kDeadWriterAfter = std::chrono::seconds(3);

Result<void> cannot_write(int error) {
    return fail(std::strerror(error));
}

off_t size_of_file(const std::string& path) {  // -1: there is none
    struct stat facts {};
    return ::stat(path.c_str(), &facts) == 0 ? facts.st_size : -1;
}

// Returns 0 or errno.
int copy_part(int from, int to, const std::function<void()>& on_progress) {
    std::string piece(kDiskPieceBytes, '\0');
    for (off_t offset = 0;;) {
        const ssize_t count = ::pread(from, piece.data(), piece.size(), offset);
        if (count <= 0) {
            return count < 0 || ::fsync(to) != 0 ? errno : 0;
        }
        if (const int error = os::write_all(to, {piece.data(), static_cast<std::size_t>(count)})) {
            return error;
        }
        offset += count;
        if (offset % kSyncEveryBytes == 0 && ::fdatasync(to) != 0) {
            return errno;
        }
        on_progress();
    }
}

// Waits until another holder's unfinished file grows or goes. A whole one only lacks its sync and its name.
bool has_other_writer(const std::string& unfinished, const std::string& path, off_t whole) {
    const off_t size = size_of_file(unfinished);
    if (size == whole) {
        const os::Fd file(::open(unfinished.c_str(), O_WRONLY | O_CLOEXEC));
        return (file && ::fsync(file.get()) == 0 && ::rename(unfinished.c_str(), path.c_str()) == 0) ||
               size_of_file(path) >= 0;
    }
    const auto end = std::chrono::steady_clock::now() + kDeadWriterAfter;
    while (size >= 0 && size_of_file(unfinished) == size && std::chrono::steady_clock::now() < end) {
        std::this_thread::sleep_for(std::chrono::milliseconds(10));
    }
    return size_of_file(unfinished) > size || size_of_file(path) >= 0;
}

Result<void> write_part(const std::string& path, int part, bool takes_over, const std::function<void()>& on_progress) {
    constexpr int kNewFile = O_WRONLY | O_CREAT | O_EXCL | O_CLOEXEC;
    if (size_of_file(path) >= 0) {
        return {};
    }
    std::string unfinished = path + ".partial";
    os::Fd file(::open(unfinished.c_str(), kNewFile, 0666));
    if (!file && errno == EEXIST) {
        struct stat whole {};
        if (!takes_over || ::fstat(part, &whole) != 0 || has_other_writer(unfinished, path, whole.st_size)) {
            return {};
        }
        unfinished += std::to_string(std::chrono::system_clock::now().time_since_epoch().count());
        file.reset(::open(unfinished.c_str(), kNewFile, 0666));
    }
    if (!file) {
        return cannot_write(errno);
    }
    int error = copy_part(part, file.get(), on_progress);
    if (error == 0 && ::rename(unfinished.c_str(), path.c_str()) != 0 && errno != ENOENT) {  // another has named it
        error = errno;
    }
    if (error != 0) {
        file.reset();
        return os::discard_and_probe_rename(unfinished)
                   ? cannot_write(error)
                   : fail("its file system cannot rename files; choose a directory on a disk or a file server");
    }
    return {};
}

// The part of `keep` just below this node's own was written by another node, which lists this directory or leaves that
// to one before it. A mistake costs only time, since the next job asks again. After kRemove there is none, so the
// parts must then be of this round, whose nodes are all there.
bool is_listed_by_another(const DiskJob& job) {
    std::uint64_t lowest = job.keep.world_size;
    for (const wire::PartName& name : job.earlier) {
        lowest = name.snapshot == job.keep ? std::min(lowest, name.index) : lowest;
    }
    for (const DiskJob::Part& part : job.parts) {
        lowest = std::min(lowest, part.name.index);
    }
    const bool is_known = job.kind != DiskJob::Kind::kRemove || job.keep.run == job.subject.run;
    return is_known && lowest > 0 && lowest < job.keep.world_size &&
           size_of_file(job.directory + "/" + wire::to_text(wire::PartName{job.keep, lowest - 1})) >= 0;
}

void clear_directory(const DiskJob& job, const std::filesystem::path& rejected, bool must_list = false) {
    const bool has_old_files = job.keep || job.kind == DiskJob::Kind::kRemove;
    const bool lists = must_list || job.kind == DiskJob::Kind::kReject || (has_old_files && !is_listed_by_another(job));
    for (const wire::PartName& name : job.earlier) {
        if (is_obsolete(job, name.snapshot)) {
            ::unlink((job.directory + "/" + wire::to_text(name)).c_str());
        }
    }
    if (!lists) {
        return;
    }
    std::vector<std::filesystem::path> files;
    std::error_code ignored;  // what stays is tried again with the next snapshot
    for (std::filesystem::directory_iterator file(job.directory, ignored); file != decltype(file)();
         file.increment(ignored)) {
        files.push_back(file->path());
    }
    for (const std::filesystem::path& file : files) {
        const auto id = wire::snapshot_in_name(file.filename().string());
        const bool is_rejected = job.kind == DiskJob::Kind::kReject && id == job.subject;
        if (is_rejected && wire::failed_loads_in_name(file.filename().string()) == 0) {  // a user may move it back
            std::filesystem::rename(file, rejected / file.filename(), ignored);
        } else if (is_rejected || (id && is_obsolete(job, *id))) {
            std::filesystem::remove_all(file, ignored);
        }
    }
}

bool is_room_short(const DiskJob& job) {
    std::uint64_t bytes = 0;
    for (const DiskJob::Part& part : job.parts) {
        struct stat facts {};
        bytes += ::fstat(part.fd, &facts) == 0 ? static_cast<std::uint64_t>(facts.st_size) : 0;
    }
    struct statvfs disk {};
    return ::statvfs(job.directory.c_str(), &disk) == 0 && disk.f_bavail * disk.f_frsize < kRoomInWrites * bytes;
}

Result<void> write_parts(const DiskJob& job, const std::filesystem::path& target,
                         const std::function<void()>& on_progress) {
    for (const auto& [name, fd] : job.parts) {
        const bool takes_over = job.kind == DiskJob::Kind::kLast;
        if (Result<void> written = write_part(target / wire::to_text(name), fd, takes_over, on_progress); !written) {
            return written;
        }
    }
    return {};
}

// A quota, and what other nodes write at the same time, show only when a write fails.
Result<void> make_room_and_write(DiskJob& job, const std::filesystem::path& target,
                                 const std::function<void()>& on_progress) {
    clear_directory(job, target);
    while (!job.older.empty() && is_room_short(job)) {
        job.older.pop_back();
        clear_directory(job, target, true);
    }
    Result<void> written = write_parts(job, target, on_progress);
    const auto is_for_lack_of_room = [&written] {
        return written.error() == cannot_write(ENOSPC).error() || written.error() == cannot_write(EDQUOT).error();
    };
    if (!written && is_for_lack_of_room() && !job.older.empty()) {
        job.older.clear();
        clear_directory(job, target, true);
        written = write_parts(job, target, on_progress);
    }
    return written;
}

// The record comes first: after a kill in between, the next launch must not take the training for one without state.
void finish_training(const DiskJob& job) {
    const std::string stem = concat({job.directory, "/", wire::training_name(job.subject.identity)});
    ::rename(concat({stem, wire::kRecordSuffix}).c_str(), concat({stem, wire::kFinishedSuffix}).c_str());
    clear_directory(job, job.directory);
    ::rmdir(job.directory.c_str());  // a library of 0.3.0 keeps no record there
}

}  // namespace

// A job that could not use a snapshot has gone back, and removes it only when it has come as far.
bool is_obsolete(const DiskJob& job, const wire::SnapshotId& file) {
    const wire::SnapshotId& own = job.kind == DiskJob::Kind::kLast ? job.keep : job.subject;
    if (job.kind == DiskJob::Kind::kReject || file.identity != own.identity || file.training != own.training) {
        return false;
    }
    const bool is_kept = file == job.keep || std::ranges::count(job.older, file) > 0;
    return job.kind == DiskJob::Kind::kRemove || (job.keep && !is_kept && file < own && file.step <= own.step);
}

Result<void> run_disk_job(DiskJob job, const std::function<void()>& on_progress) {
    std::filesystem::path target = job.directory;
    if (job.kind == DiskJob::Kind::kFree) {
        return {};
    }
    if (job.kind == DiskJob::Kind::kRemove) {
        finish_training(job);
        return {};
    }
    if (job.kind == DiskJob::Kind::kReject) {
        target /= wire::kRejectedFolder;
    }
    std::error_code error;
    if (!std::filesystem::create_directories(target, error) && error) {
        return fail(error.message());
    }
    if (job.kind != DiskJob::Kind::kNote) {
        if (Result<void> written = make_room_and_write(job, target, on_progress); !written) {
            return written;
        }
    }
    for (const auto& [name, text] : job.small_files) {
        const os::Fd file(::open((target / name).c_str(), O_WRONLY | O_CREAT | O_TRUNC | O_CLOEXEC, 0666));
        static_cast<void>(os::write_all(file.get(), text));
    }
    const os::Fd directory(::open(target.c_str(), O_RDONLY | O_DIRECTORY | O_CLOEXEC));
    ::fsync(directory.get());  // some file systems refuse that for a directory
    return {};
}

}  // namespace ddl::run
