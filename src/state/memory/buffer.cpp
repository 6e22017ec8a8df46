#include "state/memory/buffer.hpp"

#include <fcntl.h>
#include <sys/mman.h>
#include <sys/resource.h>
#include <unistd.h>

#ifdef __SSE2__
#include <emmintrin.h>
#endif

#include <algorithm>
#include <cerrno>
#include <filesystem>
#include <system_error>

#include "base/concat.hpp"
#include "os/durable_file.hpp"
#include "state/format/checksum.hpp"

namespace ddl::state {
namespace {

// A buffer takes only 1/64 of the free memory before it checks again, because other ranks grow at the same time.
constexpr std::uint64_t kShareOfRoom = 64;
constexpr std::size_t kGrowthPieceBytes = std::size_t{1} << 20U;

std::string reason_of_errno() {
    return std::generic_category().message(errno);
}

// Copies with non-temporal stores, which bypass the CPU cache. memcpy() uses those only for a piece that is about as
// large as the cache. A state consists of many smaller pieces, for which memcpy() would read each cache line of the
// target before writing it.
void copy_past_cache(char* to, std::string_view from) {
#ifdef __SSE2__
    constexpr std::size_t kLineBytes = 64;
    constexpr std::size_t kSmallestBytes = std::size_t{16} << 10U;
    if (from.size() >= kSmallestBytes) {
        const std::size_t head = from.copy(to, -reinterpret_cast<std::uintptr_t>(to) % kLineBytes);
        const std::size_t end = from.size() - (from.size() - head) % kLineBytes;
        for (std::size_t line = head; line < end; line += kLineBytes) {
#pragma GCC unroll 4
            for (std::size_t at = 0; at < kLineBytes; at += sizeof(__m128i)) {
                _mm_stream_si128(reinterpret_cast<__m128i*>(to + line + at),
                                 _mm_loadu_si128(reinterpret_cast<const __m128i*>(from.data() + line + at)));
            }
        }
        _mm_sfence();
        to += end;
        from.remove_prefix(end);
    }
#endif
    from.copy(to, from.size());
}

}  // namespace

// F_GET_SEALS succeeds only for files in memory, such as a memfd or a file on tmpfs.
bool is_memory_file(int fd) {
    return ::fcntl(fd, F_GET_SEALS) >= 0;
}

// The file is created with a name and then unlinked, because NFS does not support O_TMPFILE.
Result<os::Fd> create_overflow_file(const std::string& directory) {
    // If the directory cannot be created, mkostemp() below fails and reports the error.
    std::error_code ignored;
    std::filesystem::create_directories(directory, ignored);
    std::string path = directory + "/.overflow-XXXXXX";
    os::Fd file(::mkostemp(path.data(), O_CLOEXEC));
    // Mountpoint for S3 refuses to unlink an open file. Failing is right there, since it could not read the file back.
    if (!file || ::unlink(path.c_str()) != 0) {
        const std::string reason = reason_of_errno();
        if (file && os::sync_and_close(std::move(file)) == 0) {
            ::unlink(path.c_str());
        }
        return fail(reason);
    }
    if (is_memory_file(file.get())) {
        return fail("it is in memory too");
    }
    return file;
}

void Unmap::operator()(char* start) const {
    ::munmap(start, size);
}

// The kernel refuses F_SEAL_WRITE while the writer has the file mapped. So the seals against resizing serve as a flag,
// which StateBuffer::reset() checks before it reuses the file.
void freeze_state_file(int fd) {
    ::fcntl(fd, F_ADD_SEALS, F_SEAL_SHRINK | F_SEAL_GROW);
}

void StateBuffer::reset() {
    if (fd_ && (is_on_disk_ || ::fcntl(fd(), F_GET_SEALS) != 0)) {
        *this = StateBuffer(std::move(space_));
    }
    size_ = 0;
    granted_ = 0;
    const auto began = std::chrono::steady_clock::now();
    map(true);
    growth_time_ = std::chrono::steady_clock::now() - began;
}

// The file is truncated to free its memory. Closing it is not enough, because child processes of the program may have
// inherited the descriptor.
void StateBuffer::release() {
    mapping_.reset();
    if (fd_ && !is_on_disk_) {
        [[maybe_unused]] const int refused_if_frozen = ::ftruncate(fd(), 0);
    }
    *this = StateBuffer(std::move(space_));
}

void StateBuffer::give_up(const std::string& why) {
    release();
    throw NoRoom(why);
}

// Maps the file, or adapts the mapping to the file's size. If that fails, writes fall back to the slower pwrite().
void StateBuffer::map(bool populates) {
    if (mapping_) {
        mapping_->set_end(file_size_);
    } else if (file_size_ > 0) {
        mapping_ = PinnableMapping::open(fd(), 0, file_size_, populates && !is_on_disk_);
    }
}

char* StateBuffer::mapped(std::uint64_t position, std::uint64_t size) const {
    const bool fits = mapping_ && position + size <= mapping_->end();
    return fits && !is_on_disk_ ? mapping_->at(position) : nullptr;
}

PinnableMapping* StateBuffer::mapping() {
    map(false);
    return mapped(0, file_size_) != nullptr ? mapping_.get() : nullptr;
}

void StateBuffer::move_to_disk() {
    if (space_.overflow.empty()) {
        give_up("too little memory is free");
    }
    Result<os::Fd> file = create_overflow_file(space_.overflow);
    if (!file) {
        give_up(
            concat({"too little memory is free, and ", space_.overflow, " cannot stand in: ", file.error().message}));
    }
    StateBuffer on_disk;
    on_disk.fd_ = std::move(*file);
    on_disk.is_on_disk_ = true;
    on_disk.space_ = space_;
    try {
        on_disk.append(data());
    } catch (const NoRoom&) {
        release();
        throw;
    }
    release();
    *this = std::move(on_disk);
}

void StateBuffer::make_room(std::uint64_t end) {
    // Check the limit on file sizes first, because exceeding it would kill the process with SIGXFSZ.
    if (rlimit most{}; ::getrlimit(RLIMIT_FSIZE, &most) == 0 && end > most.rlim_cur) {
        give_up("the state is larger than a file may be (ulimit -f)");
    }
    if (!is_on_disk_ && space_.memory_room && end > std::max(granted_, file_size_)) {
        const std::uint64_t room = space_.memory_room();
        granted_ = std::max(end, file_size_ + room / kShareOfRoom);
        if (end - file_size_ > room) {
            move_to_disk();
        }
    }
    if (!fd_) {
        fd_.reset(::memfd_create("ddlaunch-state", MFD_CLOEXEC | MFD_ALLOW_SEALING));
    }
    if (!fd_) {
        give_up("cannot create a file in memory: " + reason_of_errno());
    }
}

void StateBuffer::write_to_file(std::uint64_t position, std::string_view bytes) {
    const auto began = std::chrono::steady_clock::now();
    while (!bytes.empty()) {
        const std::size_t size = std::min(bytes.size(), kGrowthPieceBytes);
        make_room(position + size);
        const ssize_t count = ::pwrite(fd(), bytes.data(), size, static_cast<off_t>(position));
        if (count < 0 && errno != EINTR) {
            const std::string why = reason_of_errno();
            give_up(is_on_disk_
                        ? concat({"too little memory is free, and writing to ", space_.overflow, " failed: ", why})
                        : "cannot write a file in memory: " + why);
        }
        bytes.remove_prefix(static_cast<std::size_t>(std::max<ssize_t>(count, 0)));
        position += static_cast<std::size_t>(std::max<ssize_t>(count, 0));
        file_size_ = std::max(file_size_, position);
        size_ = std::max(size_ + kCheckpointHeaderBytes, position) - kCheckpointHeaderBytes;
    }
    growth_time_ += is_on_disk_ ? std::chrono::nanoseconds() : std::chrono::steady_clock::now() - began;
}

void StateBuffer::write_at(std::uint64_t offset, std::string_view bytes) {
    while (size_ < offset) {
        append(std::string(std::min<std::uint64_t>(offset - size_, kChunkBytes), '\0'));
    }
    const std::uint64_t position = kCheckpointHeaderBytes + offset;
    // The bytes that fit into the existing file are copied through the mapping, and only the rest uses pwrite(). So a
    // state that has grown a little is still written mostly in the fast way.
    const std::size_t known = std::min<std::uint64_t>(bytes.size(), std::max(file_size_, position) - position);
    if (char* const place = known > 0 ? mapped(position, known) : nullptr) {
        const auto began = std::chrono::steady_clock::now();
        mapping_->populate(position, known);
        growth_time_ += std::chrono::steady_clock::now() - began;
        copy_past_cache(place, bytes.substr(0, known));
        size_ = std::max(size_, offset + known);
        write_to_file(position + known, bytes.substr(known));
    } else {
        write_to_file(position, bytes);
    }
}

void StateBuffer::append(std::uint64_t size, const std::function<void(std::span<char>, std::uint64_t)>& fill) {
    if (char* const place = mapped(kCheckpointHeaderBytes + size_, size)) {
        fill({place, size}, 0);
        size_ += size;
        return;
    }
    std::string piece;
    for (std::uint64_t offset = 0; offset < size; offset += piece.size()) {
        piece.resize(std::min<std::uint64_t>(size - offset, kGrowthPieceBytes));
        fill(piece, offset);
        append(piece);
    }
}

// Allocates the file's pages up to `end`. It stops early if the buffer moves to disk or fallocate() fails. That failure
// is not reported here, because the following write reports any lasting error.
void StateBuffer::allocate(std::uint64_t end) {
    const auto began = std::chrono::steady_clock::now();
    while (file_size_ < end && !is_on_disk_) {
        const std::uint64_t size = std::min<std::uint64_t>(end - file_size_, kGrowthPieceBytes);
        make_room(file_size_ + size);
        if (is_on_disk_) {
            return;
        }
        if (::fallocate(fd(), 0, static_cast<off_t>(file_size_), static_cast<off_t>(size)) == 0) {
            file_size_ += size;
        } else if (errno != EINTR) {
            break;
        }
    }
    growth_time_ += std::chrono::steady_clock::now() - began;
}

bool StateBuffer::extend(std::uint64_t size) {
    const std::uint64_t end = kCheckpointHeaderBytes + size_ + size;
    allocate(end);
    if (file_size_ < end || mapping() == nullptr) {
        return false;
    }
    size_ += size;
    return true;
}

std::string_view StateBuffer::data() {
    if (size_ == 0) {
        return {};
    }
    map(true);
    if (!mapping_ || mapping_->end() < file_size_) {
        give_up("cannot map the state: " + reason_of_errno());
    }
    return {mapping_->at(kCheckpointHeaderBytes), size_};
}

void StateBuffer::seal(const Stamp& stamp, std::uint64_t checksum, std::uint64_t format) {
    write_to_file(0, encode_header({format, stamp, size_, checksum}));
    const std::uint64_t end = kCheckpointHeaderBytes + size_;
    if (mapping_) {
        mapping_->set_end(end);
    }
    if (std::exchange(file_size_, end) != end && ::ftruncate(fd(), static_cast<off_t>(end)) != 0) {
        give_up("cannot shorten the state's file: " + reason_of_errno());
    }
}

Result<CheckpointHeader> read_header(ByteStream& from, const Stamp& stamp, const WaitLimit& limit) {
    std::string bytes(kCheckpointHeaderBytes, '\0');
    if (!from.fill(bytes, limit)) {
        return unexpected(Error{from.name() + " is truncated", true});
    }
    const auto header = decode_header(bytes);
    if (header && !has_known_format(*header)) {
        throw_checkpoint_error(
            concat({from.name(), " has format ", std::to_string(header->format), ": use a newer ddlaunch"}));
    }
    if (!header || header->stamp != stamp) {
        return fail(from.name() + (header ? " was saved as " + file_name_of(header->stamp) : " has a damaged header"));
    }
    return *header;
}

Result<void> StateBuffer::receive(ByteStream& from, const Stamp& stamp, const WaitLimit& limit) {
    const Result<CheckpointHeader> header = read_header(from, stamp, limit);
    if (!header) {
        return unexpected(header.error());
    }
    reset();
    Checksum checksum;
    for (bool is_open = true; size_ < header->size;) {
        append(std::min<std::uint64_t>(kChunkBytes, header->size - size_), [&](std::span<char> piece, std::uint64_t) {
            is_open = from.fill(piece, limit);
            checksum.add({piece.data(), piece.size()});
        });
        if (!is_open) {
            return unexpected(Error{from.name() + " is truncated", true});
        }
    }
    if (checksum.value() != header->checksum) {
        return fail(from.name() + " has a wrong checksum");
    }
    seal(stamp, header->checksum, header->format);
    return {};
}

}  // namespace ddl::state
