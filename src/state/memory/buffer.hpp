// StateBuffer is a reusable in-memory file into which a program's state is written. It is used for snapshots,
// and for states that arrive from other ranks.
//
// Allocating new pages takes five times as long as copying into them, so the file stays allocated and mapped. Between
// two uses, the node's agent holds the file. Once an Image has been made from the file, it is never written again, and
// reset() starts a new file. Only one thread at a time may use an object.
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

// Thrown when a StateBuffer can grow neither in memory nor on disk. The buffer is empty afterwards.
struct NoRoom : ddlaunch::CheckpointError {
    explicit NoRoom(const std::string& why) : CheckpointError(why) {
    }
};

class StateBuffer {
public:
    struct Space {
        // Returns how many bytes of memory are still available. If the function is unset, there is no limit.
        std::function<std::uint64_t()> memory_room{};
        // The directory in which the buffer continues as an unlinked file when memory is short. If it is empty, the
        // buffer throws NoRoom instead.
        std::string overflow{};
    };

    StateBuffer() = default;
    explicit StateBuffer(Space space) : space_(std::move(space)) {
    }

    // Empties the buffer, but keeps its pages for the next state if they can be reused.
    void reset();
    // Empties the buffer, and unpins and frees its memory.
    void release();

    // The following methods throw NoRoom if space runs out. Offsets count from the end of the file's header. Writing
    // beyond the end of the data fills the gap with zeros.
    void write_at(std::uint64_t offset, std::string_view bytes);
    void append(std::string_view bytes) {
        write_at(size_, bytes);
    }
    // Appends `size` bytes that `fill` produces. `fill` is called for each piece, with the memory to fill and the
    // piece's offset within the appended bytes.
    void append(std::uint64_t size, const std::function<void(std::span<char> piece, std::uint64_t offset)>& fill);
    // Appends `size` bytes that the caller fills later through mapping(). Returns false, and appends nothing, if those
    // bytes cannot be allocated and mapped in memory.
    bool extend(std::uint64_t size);
    // Returns the mapping of the whole file, including the header. It is valid until the buffer changes. Returns null
    // if the file is on disk or cannot be mapped.
    [[nodiscard]] PinnableMapping* mapping();
    // Returns the data without the header. The view is valid until the buffer changes.
    [[nodiscard]] std::string_view data();
    void seal(const Stamp& stamp, std::uint64_t checksum, std::uint64_t format = kCheckpointFormat);
    // Replaces the buffer's contents with a whole image (header and data) read from `from`. An error says how the
    // received bytes are damaged.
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
    // Returns the time spent on allocating and pinning new pages since the last reset().
    [[nodiscard]] std::chrono::nanoseconds growth_time() const {
        return growth_time_;
    }
    void add_growth_time(std::chrono::nanoseconds time) {
        growth_time_ += time;
    }

private:
    // Returns the address of this range of the file, or null unless the whole range is mapped in memory.
    [[nodiscard]] char* mapped(std::uint64_t position, std::uint64_t size) const;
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
    // The file may grow up to this size before make_room() checks the available memory again.
    std::uint64_t granted_ = 0;
    bool is_on_disk_ = false;
    std::chrono::nanoseconds growth_time_{};
};

// Reads the header of an image from the stream. An error says that it is truncated, damaged, or has another stamp.
[[nodiscard]] Result<CheckpointHeader> read_header(ByteStream& from, const Stamp& stamp, const WaitLimit& limit);

[[nodiscard]] bool is_memory_file(int fd);
// Creates an unlinked temporary file in `directory`. Fails if the directory is on an in-memory file system.
[[nodiscard]] Result<os::Fd> create_overflow_file(const std::string& directory);

// Marks the file as frozen, so that no StateBuffer that has the file open overwrites or truncates it any more.
void freeze_state_file(int fd);

}  // namespace ddl::state
