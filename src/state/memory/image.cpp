#include "state/memory/image.hpp"

#include <fcntl.h>
#include <sys/mman.h>
#include <sys/stat.h>

#include <algorithm>
#include <atomic>
#include <cerrno>
#include <utility>

#include "base/concat.hpp"
#include "state/format/checksum.hpp"
#include "state/format/part_format.hpp"
#include "state/io/threads.hpp"
#include "state/memory/pages.hpp"
#include "wire/words.hpp"

namespace ddl::state {
namespace {

constexpr char kImageName[] = "the copy in memory";
constexpr std::size_t kVerifyingThreads = 16;
constexpr std::size_t kVerifiedBytesAtOnce = 128 * kPartBlockBytes;

bool has_intact_blocks(std::string_view bytes, std::string_view checksums) {
    std::atomic<bool> is_intact = true;
    const std::size_t tasks = (bytes.size() + kVerifiedBytesAtOnce - 1) / kVerifiedBytesAtOnce;
    share_tasks(tasks, kVerifyingThreads, [bytes, checksums, &is_intact](const NextTask& next) {
        while (const auto task = next()) {
            const std::size_t position = *task * kVerifiedBytesAtOnce;
            if (!verify_blocks(position, bytes.substr(position, kVerifiedBytesAtOnce), checksums)) {
                is_intact = false;
            }
        }
    });
    return is_intact;
}

}  // namespace

Image::Image(os::Fd file) : fd_(std::move(file)) {
    freeze_state_file(fd());
    struct stat facts {};
    if (::fstat(fd(), &facts) != 0) {
        throw_with_errno(kImageName);
    }
    const auto size = static_cast<std::size_t>(facts.st_size);
    // The mapping is writable because the program may build a tensor directly on it. It is private, so a write changes
    // only this process's copy of the page.
    char* const start = map_pages(fd(), 0, size, MAP_PRIVATE | MAP_NORESERVE);
    if (start == nullptr) {
        throw_with_errno(kImageName);
    }
    mapping_ = {start, Unmap{size}};
    const auto header = decode_header(bytes());
    if (!header || !has_known_format(*header)) {
        throw_checkpoint_error("the copy in memory is damaged, or has an unknown format");
    }
    stamp_ = header->stamp;
}

Image::Image(const StateBuffer& sealed) : Image(os::Fd(::fcntl(sealed.fd(), F_DUPFD_CLOEXEC, 0))) {
}

Result<Image> Image::read(ByteStream& from, const Stamp& stamp, const WaitLimit& limit, StateBuffer::Space space) {
    StateBuffer buffer(std::move(space));
    if (Result<void> received = buffer.receive(from, stamp, limit); !received) {
        return unexpected(received.error());
    }
    return Image(buffer);
}

bool Image::is_intact() const {
    const std::string_view data = bytes().substr(kCheckpointHeaderBytes);
    const auto header = decode_header(bytes());
    return header && header->size == data.size() && header->checksum == checksum_of(data);
}

// The checksums of the blocks, of the two sections and of the trailer cover all data, unless the part holds files.
bool Image::is_intact(const wire::PartName& name) const {
    const std::string_view data = bytes().substr(kCheckpointHeaderBytes);
    const std::optional<PartTrailer> trailer = decode_trailer(name, data);
    if (!trailer || !name.snapshot.has(wire::SnapshotId::kHasPieces) || trailer->bytes > data.size()) {
        return is_intact();
    }
    const auto& [table, blocks] = trailer->index;
    const std::string_view rest = data.substr(trailer->bytes, data.size() - trailer->bytes - kPiecesTrailerBytes);
    if (table.position != trailer->bytes || table.size > rest.size() || blocks.size != rest.size() - table.size) {
        return is_intact();
    }
    return decode_header(bytes()).value_or(CheckpointHeader()).size == data.size() &&
           checksum_of(rest.substr(0, table.size)) == table.checksum &&
           checksum_of(rest.substr(table.size)) == blocks.checksum &&
           has_intact_blocks(data.substr(0, trailer->bytes), rest.substr(table.size));
}

int shard_count(const Image& list) {
    return static_cast<int>((list.bytes().size() - kCheckpointHeaderBytes) / wire::kWordBytes);
}

Shard shard_in(const Image& list, int index) {
    return {index, wire::word_at(list.bytes().substr(kCheckpointHeaderBytes), static_cast<std::size_t>(index))};
}

}  // namespace ddl::state
