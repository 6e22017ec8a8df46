#include "state/format/part_format.hpp"

#include <algorithm>

#include "base/text.hpp"
#include "wire/words.hpp"

namespace ddl::state {
namespace {

constexpr std::uint64_t kBytesFormat = 1;
constexpr std::uint64_t kPiecesFormat = 2;
constexpr std::size_t kTrailerBytes = 5 * wire::kWordBytes;
constexpr std::size_t kFileHeadBytes = 2 * wire::kWordBytes;

bool stays_inside(std::string_view path) {
    return !path.empty() && path.front() != '/' && path.find('\0') == std::string_view::npos &&
           std::ranges::count(split(path, '/'), "..") == 0;
}

}  // namespace

std::string encode_file_head(std::string_view path, std::uint64_t size) {
    return wire::encode_words({path.size(), size}).append(path);
}

std::string checksum_blocks(std::string_view bytes, Checksum& whole) {
    std::string checksums;
    for (std::size_t position = 0; position < bytes.size(); position += kPartBlockBytes) {
        const std::string_view block = bytes.substr(position, kPartBlockBytes);
        whole.add(block);
        checksums += wire::encode_words({checksum_of(block)});
    }
    return checksums;
}

PartIndex index_of_sections(std::uint64_t position, std::string_view table, std::string_view block_checksums) {
    return {{position, table.size(), checksum_of(table)},
            {position + table.size(), block_checksums.size(), checksum_of(block_checksums)}};
}

std::string encode_trailer(const wire::PartName& name, std::uint64_t bytes, std::uint64_t taken_at,
                           const PartIndex& index) {
    const bool has_pieces = name.snapshot.has(wire::SnapshotId::kHasPieces);
    std::string trailer = wire::encode_words(
        {bytes, taken_at, name.snapshot.nonce, name.index, has_pieces ? kPiecesFormat : kBytesFormat});
    if (!has_pieces) {
        return trailer;
    }
    const auto& [table, blocks] = index;
    trailer.insert(0, wire::encode_words(
                          {table.position, table.size, table.checksum, blocks.position, blocks.size, blocks.checksum}));
    return wire::encode_words({checksum_of(trailer)}) + trailer;
}

std::optional<PartTrailer> decode_trailer(const wire::PartName& name, std::string_view data) {
    const bool has_pieces = name.snapshot.has(wire::SnapshotId::kHasPieces);
    if (data.size() < (has_pieces ? kPiecesTrailerBytes : kTrailerBytes)) {
        return std::nullopt;
    }
    const std::string_view common = data.substr(data.size() - kTrailerBytes);
    PartTrailer trailer{wire::word_at(common, 0), wire::word_at(common, 1)};
    if (has_pieces) {
        const auto section_at = [words = data.substr(data.size() - kPiecesTrailerBytes)](std::size_t first) {
            return PartSection{wire::word_at(words, first), wire::word_at(words, first + 1),
                               wire::word_at(words, first + 2)};
        };
        trailer.index = {section_at(1), section_at(4)};
        const std::uint64_t blocks = trailer.bytes / kPartBlockBytes + (trailer.bytes % kPartBlockBytes > 0 ? 1 : 0);
        if (trailer.index.block_checksums.size != blocks * wire::kWordBytes) {
            return std::nullopt;
        }
    }
    const bool is_intact = data.ends_with(encode_trailer(name, trailer.bytes, trailer.taken_at, trailer.index));
    return is_intact ? std::optional(trailer) : std::nullopt;
}

std::optional<PartContents> decode_part(const wire::PartName& name, std::string_view data) {
    const std::optional<PartTrailer> trailer = decode_trailer(name, data);
    if (!trailer) {
        return std::nullopt;
    }
    const PartSection& table = trailer->index.table;
    const std::uint64_t end_of_files =
        name.snapshot.has(wire::SnapshotId::kHasPieces) ? table.position : data.size() - kTrailerBytes;
    if (end_of_files > data.size() || trailer->bytes > end_of_files) {
        return std::nullopt;
    }
    PartContents contents{.bytes = data.substr(0, trailer->bytes),
                          .taken_at = trailer->taken_at,
                          .table = data.substr(end_of_files, table.size)};
    data = data.substr(trailer->bytes, end_of_files - trailer->bytes);
    while (data.size() >= kFileHeadBytes) {
        const std::uint64_t path_size = wire::word_at(data, 0);
        const std::uint64_t file_size = wire::word_at(data, 1);
        data.remove_prefix(kFileHeadBytes);
        if (path_size > data.size() || file_size > data.size() - path_size ||
            !stays_inside(data.substr(0, path_size))) {
            return std::nullopt;
        }
        contents.files.push_back({data.substr(0, path_size), data.substr(path_size, file_size)});
        data.remove_prefix(path_size + file_size);
    }
    return data.empty() ? std::optional(contents) : std::nullopt;
}

}  // namespace ddl::state
