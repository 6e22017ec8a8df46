// A whole state in a file, mostly in memory, that is not written any more.
//
// Processes of one host pass its descriptor around, and need not copy it.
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
    [[nodiscard]] static Image of(const Stamp& stamp, Parts parts);
    // Error: what is wrong with its bytes.
    [[nodiscard]] static Result<Image> read(ByteStream& from, const Stamp& stamp, const WaitLimit& limit,
                                            StateBuffer::Space space = {});

    [[nodiscard]] bool is_intact() const;  // reads all of it
    [[nodiscard]] int fd() const {
        return fd_.get();
    }
    [[nodiscard]] const Stamp& stamp() const {
        return stamp_;
    }
    [[nodiscard]] bool is_shard_list() const {
        return decode_header(bytes())->format == kShardListFormat;
    }
    [[nodiscard]] std::string_view bytes() const {  // with the header
        return {mapping_.get(), mapping_.get_deleter().size};
    }

private:
    os::Fd fd_;
    Mapping mapping_;
    Stamp stamp_;
};

// Of an image in kShardListFormat.
[[nodiscard]] int shard_count(const Image& list);
[[nodiscard]] Shard shard_in(const Image& list, int index);

}  // namespace ddl::state
