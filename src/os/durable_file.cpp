#include "os/durable_file.hpp"

#include <fcntl.h>
#include <unistd.h>

#include <algorithm>
#include <cerrno>
#include <cstdio>

#include "base/concat.hpp"
#include "os/renaming.hpp"
#include "os/write_all.hpp"

namespace ddl::os {
namespace {

constexpr std::uint64_t kCopyPieceBytes = std::uint64_t{1} << 20U;
constexpr std::uint64_t kWritebackWindowBytes = std::uint64_t{8} << 20U;

// Creates a temporary file beside `path`, and stores its name in `name`. On failure, returns an empty Fd and sets
// errno.
Fd create_unfinished(const std::string& path, std::string& name) {
    std::uint64_t random = 0;
    if (::getentropy(&random, sizeof random) != 0) {
        return {};
    }
    name = concat({path, ".", std::to_string(random), ".partial"});
    return Fd(::open(name.c_str(), O_WRONLY | O_CREAT | O_EXCL | O_CLOEXEC, 0666));
}

int fill_and_close(Fd file, const DurableWriter::Fill& fill, bool in_order) {
    const int error = fill(file.get(), in_order);
    return error != 0 ? error : sync_and_close(std::move(file));
}

int write_in_place(const std::string& path, const DurableWriter::Fill& fill) {
    const std::string mark = concat({path, kInPlaceMark});
    Fd marked(::open(mark.c_str(), O_WRONLY | O_CREAT | O_EXCL | O_CLOEXEC, 0666));
    if (const int error = marked ? sync_and_close(std::move(marked)) : errno; error != 0 && error != EEXIST) {
        return error;
    }
    Fd file(::open(path.c_str(), O_WRONLY | O_CREAT | O_TRUNC | O_CLOEXEC, 0666));
    const int error = file ? fill_and_close(std::move(file), fill, true) : errno;
    if (error == 0) {
        ::unlink(mark.c_str());
    } else if (is_absent(mark)) {  // without its marker, the partial file would be taken for a complete one
        ::unlink(path.c_str());
    }
    return error;
}

bool is_unsupported_call(int error) {
    return error == ENOSYS || error == EINVAL || error == EPERM || error == EOPNOTSUPP;
}

// Waits until the range has reached the device. A write error that this call reports is not reported by fsync again.
int await_writeback(int file, ByteRange range) {
    constexpr unsigned kWriteAndWait = SYNC_FILE_RANGE_WAIT_BEFORE | SYNC_FILE_RANGE_WRITE | SYNC_FILE_RANGE_WAIT_AFTER;
    const auto size = static_cast<off_t>(range.end - range.begin);
    if (size == 0 || ::sync_file_range(file, static_cast<off_t>(range.begin), size, kWriteAndWait) == 0) {
        return 0;
    }
    return is_unsupported_call(errno) ? 0 : errno;
}

// Frees the clean pages, and starts to write the dirty ones.
void drop_cached_pages(int file, ByteRange range) {
    ::posix_fadvise(file, static_cast<off_t>(range.begin), static_cast<off_t>(range.end - range.begin),
                    POSIX_FADV_DONTNEED);
}

int copy_pieces(int from, int to, ByteRange range, const std::function<bool(std::uint64_t)>& on_piece) {
    std::string piece(std::min(kCopyPieceBytes, range.end - range.begin), '\0');
    for (std::uint64_t at = range.begin; at < range.end;) {
        const auto offset = static_cast<off_t>(at);
        ssize_t count = ::pread(from, piece.data(), std::min<std::uint64_t>(piece.size(), range.end - at), offset);
        if (count > 0) {
            count = ::pwrite(to, piece.data(), static_cast<std::size_t>(count), offset);
        }
        if (count <= 0) {
            return count < 0 ? errno : ENODATA;
        }
        at += static_cast<std::uint64_t>(count);
        if (!on_piece(static_cast<std::uint64_t>(count))) {
            return ECANCELED;
        }
    }
    return 0;
}

}  // namespace

void DurableWriter::probe_rename(const std::string& path) {
    std::string unfinished;
    if (Fd file = create_unfinished(path, unfinished)) {
        static_cast<void>(sync_and_close(std::move(file)));  // write() reports what is wrong
        can_rename_ = discard_and_probe_rename(unfinished);
    }
}

int DurableWriter::write(const std::string& path, const Fill& fill) {
    if (!can_rename_) {
        return write_in_place(path, fill);
    }
    std::string unfinished;
    Fd file = create_unfinished(path, unfinished);
    if (!file) {
        return errno;
    }
    int error = fill_and_close(std::move(file), fill, false);
    if (error == 0 && std::rename(unfinished.c_str(), path.c_str()) != 0) {
        error = errno;
    }
    can_rename_ = error == 0 || discard_and_probe_rename(unfinished);
    // Writing in place destroys the earlier file, so it is not tried on a full disk or after a cancellation.
    const bool is_final = can_rename_ || error == ECANCELED || error == ENOSPC || error == EDQUOT;
    return is_final ? error : write_in_place(path, fill);
}

// Even empty files need the fsync. Otherwise Mountpoint for S3 uploads them late, and refuses to remove them until
// then.
int sync_and_close(Fd file) {
    return ::fsync(file.get()) != 0 || ::close(file.release()) != 0 ? errno : 0;
}

int write_and_close(const std::string& path, int flags, std::string_view bytes) {
    Fd file(::open(path.c_str(), O_WRONLY | O_CLOEXEC | flags, 0666));
    if (const int error = file ? write_all(file.get(), bytes) : errno) {
        return error;
    }
    return ::close(file.release()) == 0 ? 0 : errno;
}

bool is_absent(const std::string& path) {
    return ::access(path.c_str(), F_OK) != 0 && errno == ENOENT;
}

// On a read-only file system, unlink() fails with EROFS even for a missing file. So absence is checked separately.
int remove_file(const std::string& path) {
    const int error = ::unlink(path.c_str()) == 0 ? 0 : errno;
    return error == 0 || error == ENOENT || is_absent(path) ? 0 : error;
}

int sync_directory(const std::string& path) {
    const Fd directory(::open(path.c_str(), O_RDONLY | O_DIRECTORY | O_CLOEXEC));
    if (!directory) {
        return errno;
    }
    // File systems that cannot sync a directory refuse with various errors.
    return ::fsync(directory.get()) == 0 || is_unsupported_call(errno) || errno == EBADF || errno == EACCES ? 0 : errno;
}

// The copy proceeds in windows of kWritebackWindowBytes. The device writes one window while the next is being copied.
int copy_uncached(int from, int to, ByteRange range, const std::function<bool(std::uint64_t)>& on_piece) {
    for (ByteRange window{range.begin, range.begin}; window.end < range.end;) {
        window = {window.end, std::min(window.end + kWritebackWindowBytes, range.end)};
        if (const int error = copy_pieces(from, to, window, on_piece)) {
            return error;
        }
        drop_cached_pages(to, {range.begin, window.end});
        if (const int error = await_writeback(to, {range.begin, window.begin})) {
            return error;
        }
    }
    const int error = await_writeback(to, range);
    drop_cached_pages(to, range);
    return error;
}

}  // namespace ddl::os
