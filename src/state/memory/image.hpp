// An Image is a complete saved state in a file that is no longer written. The file is usually in memory.
//
// Processes on the same host share an image by passing its file descriptor, without copying the data.
#pragma once

#include <span>
#include <string>
#include <string_view>

#include "base/result.hpp"
#include "os/fd.hpp"
#include "state/format/checkpoint_format.hpp"
#include "state/io/io.hpp"
#include "state/memory/buffer.hpp"

namespace ddl::state {

using Parts = std::span<const std::string_view>;

class Image {
public:
    explicit Image(os::Fd file);
    explicit Image(const StateBuffer& sealed);
    // Reads a whole image from the stream into a new file. An error says how the received bytes are damaged.
    [[nodiscard]] static Result<Image> read(ByteStream& from, const Stamp& stamp, const WaitLimit& limit,
                                            StateBuffer::Space space = {});

    // Returns whether the size and the checksum in the header match the data. This reads the whole image.
    [[nodiscard]] bool is_intact() const;
    [[nodiscard]] int fd() const {
        return fd_.get();
    }
    [[nodiscard]] const Stamp& stamp() const {
        return stamp_;
    }
    [[nodiscard]] bool is_shard_list() const {
        return decode_header(bytes())->format == kShardListFormat;
    }
    // Returns the whole file, including the header.
    [[nodiscard]] std::string_view bytes() const {
        return {mapping_.get(), mapping_.get_deleter().size};
    }

private:
    os::Fd fd_;
    Mapping mapping_;
    Stamp stamp_;
};

// These two functions read the list of shards from an image for which is_shard_list() is true.
[[nodiscard]] int shard_count(const Image& list);
[[nodiscard]] Shard shard_in(const Image& list, int index);

}  // namespace ddl::state
