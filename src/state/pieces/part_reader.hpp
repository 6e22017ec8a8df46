// Reads the table and stretches of one part of format 2, without fetching the whole part.
//
// It verifies each block before it passes on a byte of it. When a copy of the part fails, it goes on with the next one
// at that place. It holds one range and the part's checksums in memory. Calls block.
#pragma once

#include "state/format/part_format.hpp"
#include "state/format/piece.hpp"
#include "state/pieces/byte_ranges.hpp"

namespace ddl::state {

// One way to get at a part's bytes.
struct PartCopy {
    std::string place;  // names the copy in messages
    // Sets Error::is_missing if the copy could not be reached. Such a copy may still be intact.
    std::function<Result<void>(std::span<const ByteRange>, const RangeConsumer&)> read;
};

[[nodiscard]] PartCopy copy_in_file(const std::string& path);

// A stretch of the program's bytes in a part, and where it is to go.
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

    // The copies are tried in their order. `warn` is called the first time that another copy replaces a damaged one.
    PartReader(const wire::PartName& name, std::vector<PartCopy> copies, Warn warn = {})
        : name_(name), copies_(std::move(copies)), warn_(std::move(warn)) {
    }

    // If one of these two fails, the error lists each copy's fault, and has is_missing set if any was unreachable.
    [[nodiscard]] Result<PieceTable> read_table();
    // The stretches are not empty, and belong to pieces of that table. They may overlap.
    [[nodiscard]] Result<void> read(std::vector<PartStretch> stretches, const Fill& fill);

private:
    using IndexedConsumer = std::function<Result<void>(std::size_t index, std::string_view bytes)>;

    [[nodiscard]] Result<void> read_ranges(std::span<const ByteRange> ranges, const IndexedConsumer& consume);
    [[nodiscard]] Result<void> try_copies(const std::function<Result<void>(const PartCopy&)>& attempt);
    [[nodiscard]] Result<void> read_trailer();
    [[nodiscard]] Result<std::string> read_section(const PartSection& section);

    wire::PartName name_;
    std::vector<PartCopy> copies_;  // one that fails moves to the end
    Warn warn_;
    std::optional<PartTrailer> trailer_;
    std::string block_checksums_;  // empty until a stretch is read
};

}  // namespace ddl::state
