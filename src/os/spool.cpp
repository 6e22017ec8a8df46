#include "os/spool.hpp"

#include <fcntl.h>
#include <sys/ioctl.h>
#include <sys/mman.h>

#include <algorithm>
#include <cerrno>

namespace ddl::os {
namespace {

constexpr std::int64_t kComparedBytes = 4096;
constexpr std::int64_t kFreedAtOnce = 256 * 1024;

std::string bytes_before(const Fd& file, std::int64_t end) {
    const std::int64_t size = std::min(end, kComparedBytes);
    std::string bytes(static_cast<std::size_t>(size), '\0');
    const ssize_t count = ::pread(file.get(), bytes.data(), bytes.size(), end - size);
    bytes.resize(static_cast<std::size_t>(std::max<ssize_t>(count, 0)));
    return bytes;
}

}  // namespace

std::optional<Spool> Spool::open() {
    Spool spool;
    spool.reader_ = reopen(Fd(::memfd_create("ddlaunch-output", MFD_CLOEXEC)), O_RDONLY);
    spool.out_ = reopen(spool.reader_, O_WRONLY | O_APPEND);
    spool.err_ = reopen(spool.reader_, O_WRONLY | O_APPEND);
    return spool.out_ && spool.err_ ? std::optional(std::move(spool)) : std::nullopt;
}

bool Spool::is_watched_by(const WriteNotifier& notifier) const {
    int before = 0;
    int after = 0;
    return ::ioctl(notifier.fd(), FIONREAD, &before) == 0 && ::pwrite(err_.get(), "\n", 1, 0) == 1 &&
           ::ioctl(notifier.fd(), FIONREAD, &after) == 0 && after > before && ::ftruncate(err_.get(), 0) == 0;
}

Fd Spool::writer(bool is_stderr) const {
    return Fd(::fcntl((is_stderr ? err_ : out_).get(), F_DUPFD_CLOEXEC, 0));
}

// Moves the read position back if the file was truncated. The size does not reveal that, because the file may have
// grown again, so the bytes last read are compared. A process that has opened the file with mode "w" goes on to
// overwrite what others append. In that case only the lines from the first changed line on are new.
void Spool::rewind_if_truncated() {
    const std::string found = bytes_before(reader_, position_);
    if (found == last_read_) {
        return;
    }
    was_truncated_ = true;
    const auto same = static_cast<std::size_t>(std::ranges::mismatch(found, last_read_).in1 - found.begin());
    if (same > 0 && found.size() == last_read_.size()) {
        position_ -= static_cast<std::int64_t>(found.size() - (found.rfind('\n', same - 1) + 1));
    } else {
        freed_ = 0;
        position_ = std::max<std::int64_t>(::lseek(reader_.get(), 0, SEEK_DATA), 0);
    }
    skip(0);
}

std::size_t Spool::unread() {
    rewind_if_truncated();
    return static_cast<std::size_t>(std::max<std::int64_t>(::lseek(reader_.get(), 0, SEEK_END) - position_, 0));
}

Spool::Piece Spool::read(std::span<char> buffer) {
    rewind_if_truncated();
    const std::int64_t size = std::max<ssize_t>(::pread(reader_.get(), buffer.data(), buffer.size(), position_), 0);
    std::int64_t up_to_stderr = size;
    if (!was_truncated_ && ::lseek(out_.get(), 0, SEEK_CUR) >= position_ + size) {
        up_to_stderr = std::clamp<std::int64_t>(::lseek(err_.get(), 0, SEEK_CUR) - position_, 0, size);
    }
    last_read_.append(buffer.data() + size - std::min(size, kComparedBytes), buffer.data() + size);
    last_read_.erase(0, last_read_.size() - std::min<std::size_t>(last_read_.size(), kComparedBytes));
    advance(static_cast<std::size_t>(size));
    return {static_cast<std::size_t>(size), static_cast<std::size_t>(up_to_stderr)};
}

void Spool::skip(std::size_t bytes) {
    last_read_ = bytes_before(reader_, position_ + static_cast<std::int64_t>(bytes));
    advance(bytes);
}

void Spool::advance(std::size_t bytes) {
    position_ += static_cast<std::int64_t>(bytes);
    if (const std::int64_t end = (position_ - 2 * kComparedBytes) / kFreedAtOnce * kFreedAtOnce; end > freed_) {
        ::fallocate(reopen(reader_, O_WRONLY).get(), FALLOC_FL_PUNCH_HOLE | FALLOC_FL_KEEP_SIZE, freed_, end - freed_);
        freed_ = end;
    }
}

// This tries to take a read lease (fcntl F_SETLEASE), which the kernel refuses while the file is open for writing.
bool Spool::has_writers() {
    out_.reset();
    err_.reset();
    if (::fcntl(reader_.get(), F_SETLEASE, F_RDLCK) != 0) {
        return errno == EAGAIN;
    }
    ::fcntl(reader_.get(), F_SETLEASE, F_UNLCK);
    return false;
}

}  // namespace ddl::os
