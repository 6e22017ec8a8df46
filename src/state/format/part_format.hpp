// The data of a snapshot's part: the program's bytes, then its files, then a trailer (../engine/README.md).
//
// Pure. A part whose name has the flag kHasPieces is of format 2. It has a table of pieces and a checksum for each
// block of the program's bytes before its trailer, so that any range of them can be read and verified alone.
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
    std::uint64_t position = 0;  // in the part's data
    std::uint64_t size = 0;
    std::uint64_t checksum = checksum_of({});
};

// Says where the sections are that format 2 adds.
struct PartIndex {
    PartSection table{};
    PartSection block_checksums{};
};

struct PartTrailer {
    std::uint64_t bytes = 0;  // the size of what the program has written
    std::uint64_t taken_at = 0;
    PartIndex index{};
};

struct PartFile {
    std::string_view path;  // relative; a folder's ends with a slash
    std::string_view bytes;
};

struct PartContents {
    std::string_view bytes;
    std::vector<PartFile> files{};
    std::uint64_t taken_at = 0;  // milliseconds of the Unix time
    std::string_view table{};    // encoded; empty in format 1
};

[[nodiscard]] inline Stamp stamp_of(const wire::SnapshotId& id) {
    return {id.run, id.generation, id.step};
}

[[nodiscard]] std::string encode_file_head(std::string_view path, std::uint64_t size);  // its bytes follow
// Returns the checksums of the blocks, and adds the bytes to `whole` while each block is in the processor's cache.
[[nodiscard]] std::string checksum_blocks(std::string_view bytes, Checksum& whole);
// The two sections follow each other, and begin at `position`.
[[nodiscard]] PartIndex index_of_sections(std::uint64_t position, std::string_view table,
                                          std::string_view block_checksums);
[[nodiscard]] std::string encode_trailer(const wire::PartName& name, std::uint64_t bytes, std::uint64_t taken_at,
                                         const PartIndex& index = {});
// Reads the end of `data`. Returns nullopt if that is damaged, another part's, or of an unknown format.
[[nodiscard]] std::optional<PartTrailer> decode_trailer(const wire::PartName& name, std::string_view data);
// nullopt: it is another part's, or of an unknown format, or a file would lie outside its folder.
[[nodiscard]] std::optional<PartContents> decode_part(const wire::PartName& name, std::string_view data);

}  // namespace ddl::state
