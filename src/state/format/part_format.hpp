// Encodes and decodes one part of a snapshot, which holds either one rank's state or the replicated state. A part
// consists of the program's bytes, then the program's files, then a trailer (../engine/README.md).
//
// This code does no I/O. A part whose name has the flag kHasPieces is in format 2. That format adds two sections before
// the trailer: a table of the named tensors (pieces), and a checksum for each block of the program's bytes. Any range
// of those bytes can therefore be read and verified separately.
#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "state/format/checkpoint_format.hpp"
#include "state/format/checksum.hpp"
#include "wire/snapshot_name.hpp"

namespace ddl::state {

inline constexpr std::uint64_t kPartBlockBytes = std::uint64_t{64} << 10U;
inline constexpr std::size_t kPiecesTrailerBytes = 96;

struct PartSection {
    std::uint64_t position = 0;  // the section's byte offset in the part's data
    std::uint64_t size = 0;
    std::uint64_t checksum = checksum_of({});
};

// Locates the two sections that only a part of format 2 has: the table of its tensors, and the checksums of its blocks.
struct PartIndex {
    PartSection table{};
    PartSection block_checksums{};
};

struct PartTrailer {
    std::uint64_t bytes = 0;  // the number of bytes that the program has written, without its files
    std::uint64_t taken_at = 0;
    PartIndex index{};
};

struct PartFile {
    std::string_view path;  // a relative path; the path of a folder ends with a slash
    std::string_view bytes;
};

struct PartContents {
    std::string_view bytes;
    std::vector<PartFile> files{};
    std::uint64_t taken_at = 0;  // when the snapshot was taken, in milliseconds since the Unix epoch
    std::string_view table{};    // the encoded table of pieces; it is empty in format 1
};

[[nodiscard]] inline Stamp stamp_of(const wire::SnapshotId& id) {
    return {id.run, id.generation, id.step};
}

// Encodes the header that precedes the contents of each file in a part.
[[nodiscard]] std::string encode_file_head(std::string_view path, std::uint64_t size);
// Returns the encoded checksums of each kPartBlockBytes block of `bytes`. It also adds each block to the overall
// checksum `whole`, while the block is still in the CPU cache.
[[nodiscard]] std::string checksum_blocks(std::string_view bytes, Checksum& whole);
// Returns the index for a part in which `table` starts at `position` and `block_checksums` follows it directly.
[[nodiscard]] PartIndex index_of_sections(std::uint64_t position, std::string_view table,
                                          std::string_view block_checksums);
[[nodiscard]] std::string encode_trailer(const wire::PartName& name, std::uint64_t bytes, std::uint64_t taken_at,
                                         const PartIndex& index = {});
// Decodes the trailer at the end of `data`. Returns nullopt if the trailer is damaged, has an unknown format, or
// belongs to a different part than `name`.
[[nodiscard]] std::optional<PartTrailer> decode_trailer(const wire::PartName& name, std::string_view data);
// Splits a part's data into its contents. Returns nullopt if the data is malformed, has an unknown format, belongs to a
// different part than `name`, or has a file whose path would lead outside its folder.
[[nodiscard]] std::optional<PartContents> decode_part(const wire::PartName& name, std::string_view data);

}  // namespace ddl::state
