// Reads the table of tensors and selected byte ranges from one snapshot part of format 2, without fetching the whole
// part.
//
// The reader verifies each block's checksum before it passes on any byte of that block. A part may have several copies;
// if one fails, the reader continues at the same position in the next copy. It keeps only one range and the part's
// checksums in memory. All calls block.
#pragma once

#include "state/format/part_format.hpp"
#include "state/format/piece.hpp"
#include "state/pieces/byte_ranges.hpp"

namespace ddl::state {

// One copy of a snapshot part, such as a local file or the memory of another node, with a function that reads it.
struct PartCopy {
    std::string place;  // names the copy in messages
    // Reads ranges of this copy. Its error has Error::is_missing set if the copy was unreachable, and so may be intact.
    std::function<Result<void>(std::span<const ByteRange>, const RangeConsumer&)> read;
};

[[nodiscard]] PartCopy copy_in_file(const std::string& path);

// A byte range to read from a snapshot part, and the memory that receives it. `position` is an offset into the bytes
// that the program has written.
struct PartStretch {
    std::uint64_t position = 0;
    std::uint64_t size = 0;
    char* target = nullptr;
};

inline void fill_host_memory(char* target, std::string_view bytes) {
    bytes.copy(target, bytes.size());
}

class PartReader {
public:
    using Fill = std::function<void(char* target, std::string_view bytes)>;
    using Warn = std::function<void(const std::string& line)>;

    // `copies` are tried in order. `warn` is called once, the first time that the reader falls back from a damaged
    // copy.
    PartReader(const wire::PartName& name, std::vector<PartCopy> copies, Warn warn = {})
        : name_(name), copies_(std::move(copies)), warn_(std::move(warn)) {
    }

    // Reads the part's table. If this function or read() fails, the error lists what was wrong with each copy, and has
    // is_missing set if any copy was unreachable.
    [[nodiscard]] Result<PieceTable> read_table();
    // Reads the stretches and passes their bytes to `fill`. Each stretch must be non-empty and lie within a piece of
    // the part's table. Stretches may overlap.
    [[nodiscard]] Result<void> read(std::vector<PartStretch> stretches, const Fill& fill);

private:
    using IndexedConsumer = std::function<Result<void>(std::size_t index, std::string_view bytes)>;

    [[nodiscard]] Result<void> read_ranges(std::span<const ByteRange> ranges, const IndexedConsumer& consume);
    [[nodiscard]] Result<void> try_copies(const std::function<Result<void>(const PartCopy&)>& attempt);
    [[nodiscard]] Result<void> read_trailer();
    [[nodiscard]] Result<std::string> read_section(const PartSection& section);

    wire::PartName name_;
    std::vector<PartCopy> copies_;  // a copy that fails is moved to the end
    Warn warn_;
    std::optional<PartTrailer> trailer_;
    std::string block_checksums_;  // loaded by the first call of read()
};

}  // namespace ddl::state
