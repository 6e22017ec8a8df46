#include "state/pieces/part_file.hpp"

#include <fcntl.h>
#include <sys/mman.h>
#include <sys/stat.h>

#include <cerrno>
#include <system_error>

#include "state/format/checksum.hpp"
#include "state/format/part_format.hpp"
#include "state/format/piece.hpp"
#include "state/memory/buffer.hpp"

namespace ddl::state {

Result<void> verify_part_file(const std::string& path, const wire::PartName& name) {
    const os::Fd file(::open(path.c_str(), O_RDONLY | O_CLOEXEC | O_NONBLOCK));
    return file ? verify_part_file(file.get(), name) : fail(std::generic_category().message(errno));
}

Result<void> verify_part_file(int file, const wire::PartName& name) {
    struct stat facts {};
    if (::fstat(file, &facts) != 0) {
        return fail(std::generic_category().message(errno));
    }
    const auto size = static_cast<std::size_t>(facts.st_size);
    if (size < kCheckpointHeaderBytes) {
        return fail("it is cut short");
    }
    void* const start = ::mmap(nullptr, size, PROT_READ, MAP_SHARED, file, 0);
    if (start == MAP_FAILED) {
        return fail(std::generic_category().message(errno));
    }
    const Mapping mapping(static_cast<char*>(start), Unmap{size});
    ::madvise(start, size, MADV_SEQUENTIAL);
    const std::string_view bytes(mapping.get(), size);
    const std::string_view data = bytes.substr(kCheckpointHeaderBytes);
    const std::optional<CheckpointHeader> header = decode_header(bytes);
    if (!header || header->format != kCheckpointFormat) {
        return fail(header ? "it was written by a later release of ddlaunch" : "its header is damaged");
    }
    if (header->size != data.size() || header->checksum != checksum_of(data)) {
        return fail(data.size() < header->size ? "it is cut short" : "its content is damaged");
    }
    const std::optional<PartContents> contents = decode_part(name, data);
    if (header->stamp != stamp_of(name.snapshot) || !contents) {
        return fail("it holds another part than its name says");
    }
    if (!PieceTable::decode(contents->table, contents->bytes.size())) {
        return fail("its table is not valid");
    }
    return {};
}

}  // namespace ddl::state
