// The memory file into which a state is written, again and again: for keep(), for snapshots, and for what arrives.
//
// Fresh pages cost five times as much as copying, so the file stays allocated and mapped. Its agent holds it between
// two uses. A file that an Image has been made of is never written again: reset() then begins another.
// One thread at a time.
#pragma once

#include <chrono>
#include <cstdint>
#include <functional>
#include <memory>
#include <span>
#include <string>
#include <string_view>

#include "base/result.hpp"
#include "ddlaunch/state.hpp"
#include "os/fd.hpp"
#include "state/format/checkpoint_format.hpp"
#include "state/io/byte_stream.hpp"
#include "state/memory/pinnable_mapping.hpp"

namespace ddl::state {

struct Unmap {
    std::size_t size = 0;
    void operator()(char* start) const;
};
using Mapping = std::unique_ptr<char, Unmap>;

// Neither the memory nor the disk takes any more. The buffer is empty afterwards.
struct NoRoom : ddlaunch::CheckpointError {
    explicit NoRoom(const std::string& why) : CheckpointError(why) {
    }
};

class StateBuffer {
public:
    struct Space {
        std::function<std::uint64_t()> memory_room{};  // bytes; none: no limit is known
        std::string overflow{};  // a directory for a file without a name, when memory is short; empty: none
    };

    StateBuffer() = default;
    explicit StateBuffer(Space space) : space_(std::move(space)) {
    }

    void reset();    // the data is empty again
    void release();  // and the memory is unpinned and given back

    // All of these throw NoRoom. Offsets count from the header's end; a gap is filled with zeros.
    void write_at(std::uint64_t offset, std::string_view bytes);
    void append(std::string_view bytes) {
        write_at(size_, bytes);
    }
    // `fill` stores the piece that begins at an offset.
    void append(std::uint64_t size, const std::function<void(std::span<char> piece, std::uint64_t offset)>& fill);
    // Appends bytes that the caller fills later. False: nothing is appended, since mapping() would not have them.
    bool extend(std::uint64_t size);
    // Of the whole file, with the header, until the next change. Null: the file is on disk or cannot be mapped.
    [[nodiscard]] PinnableMapping* mapping();
    void truncate(std::uint64_t size);
    [[nodiscard]] std::string_view data();  // until the next change
    void seal(const Stamp& stamp, std::uint64_t checksum, std::uint64_t format = kCheckpointFormat);
    // Takes a whole image in place of the data. Error: what is wrong with its bytes.
    [[nodiscard]] Result<void> receive(ByteStream& from, const Stamp& stamp, const WaitLimit& limit);

    [[nodiscard]] std::uint64_t size() const {
        return size_;
    }
    [[nodiscard]] int fd() const {
        return fd_.get();
    }
    [[nodiscard]] bool is_on_disk() const {
        return is_on_disk_;
    }
    // Since reset(): what was spent on fresh pages of memory, and on pinning them.
    [[nodiscard]] std::chrono::nanoseconds growth_time() const {
        return growth_time_;
    }
    void add_growth_time(std::chrono::nanoseconds time) {
        growth_time_ += time;
    }

private:
    [[nodiscard]] char* mapped(std::uint64_t position, std::uint64_t size) const;  // null: not all of it is
    void write_to_file(std::uint64_t position, std::string_view bytes);
    void make_room(std::uint64_t end);
    void move_to_disk();
    void allocate(std::uint64_t end);
    void map(bool populates);
    [[noreturn]] void give_up(const std::string& why);

    Space space_;
    os::Fd fd_;
    std::unique_ptr<PinnableMapping> mapping_;
    std::uint64_t size_ = 0;
    std::uint64_t file_size_ = 0;
    std::uint64_t granted_ = 0;  // the size up to which the file may grow without another look at the memory
    bool is_on_disk_ = false;
    std::chrono::nanoseconds growth_time_{};
};

// The header of the image that `from` begins with. Error: what is wrong with it.
[[nodiscard]] Result<CheckpointHeader> read_header(ByteStream& from, const Stamp& stamp, const WaitLimit& limit);

[[nodiscard]] bool is_memory_file(int fd);
// A file without a name, on a disk.
[[nodiscard]] Result<os::Fd> create_overflow_file(const std::string& directory);

// Tells every StateBuffer that has this file to leave it as it is.
void freeze_state_file(int fd);

}  // namespace ddl::state
