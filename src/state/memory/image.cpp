#include "state/memory/image.hpp"

#include <fcntl.h>
#include <sys/mman.h>
#include <sys/stat.h>

#include <algorithm>
#include <cerrno>
#include <utility>

#include "base/concat.hpp"
#include "state/format/checksum.hpp"
#include "wire/words.hpp"

namespace ddl::state {
namespace {

constexpr char kImageName[] = "the copy in memory";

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
    void* const start = ::mmap(nullptr, size, PROT_READ | PROT_WRITE, MAP_PRIVATE | MAP_NORESERVE, fd(), 0);
    if (start == MAP_FAILED) {
        throw_with_errno(kImageName);
    }
    mapping_ = {static_cast<char*>(start), Unmap{size}};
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

int shard_count(const Image& list) {
    return static_cast<int>((list.bytes().size() - kCheckpointHeaderBytes) / wire::kWordBytes);
}

Shard shard_in(const Image& list, int index) {
    return {index, wire::word_at(list.bytes().substr(kCheckpointHeaderBytes), static_cast<std::size_t>(index))};
}

}  // namespace ddl::state
