// Arbitrary bytes as a table of pieces, as a part of format 2, as a request for ranges and as a map of holders.
#include "fuzz_target.hpp"
#include "state/engine/resume_codec.hpp"
#include "state/format/part_format.hpp"
#include "state/format/python_tokens.hpp"
#include "state/pieces/byte_ranges.hpp"
#include "state/pieces/piece_finder.hpp"
#include "wire/words.hpp"

using namespace ddl;
using namespace ddl::state;

namespace {

constexpr std::uint64_t kPartBytes = 1000;

void read_as_table(std::string_view bytes) {
    const std::optional<PieceTable> table = PieceTable::decode(bytes, kPartBytes);
    if (!table) {
        return;
    }
    TableSections again;
    fuzz::promise(again.set(0, table->pieces()) && bytes.starts_with(again.encode(kPartBytes).value_or("?")),
                  "a writer made this table");
    PieceFinder finder(3, 1, [&table](std::uint64_t part) { return part < 3 ? *table : PieceTable(); });
    for (const Piece& piece : table->pieces()) {
        Piece whole = piece;
        whole.box = whole_box(piece.global_shape);
        fuzz::promise(finder.find(piece, 0).has_value(), "a stored piece is found");
        if (table->find(piece.name).size() == 1) {
            fuzz::promise(finder.find(whole, 0).has_value() == (whole.bytes() == piece.bytes()), "coverage is exact");
        }
        const auto check_run = [&piece, &whole](std::uint64_t from, std::uint64_t to, std::uint64_t count) {
            fuzz::promise(piece.position + (from + count) * piece.element_bytes <= kPartBytes, "a run is in its part");
            fuzz::promise(to + count <= whole.box.elements(), "a run is in its tensor");
        };
        for_each_run(piece.box, piece.layout(), whole.layout(), check_run);
    }
}

// The first words become a trailer, since no mutation gets past its checksum.
void read_as_part(std::string_view bytes) {
    const wire::PartName name{{.layout = wire::SnapshotId::kHasPieces}};
    static_cast<void>(decode_part(name, bytes));
    if (bytes.size() < 4 * wire::kWordBytes) {
        return;
    }
    const std::uint64_t size = wire::word_at(bytes, 0);
    const PartIndex index{{wire::word_at(bytes, 1), wire::word_at(bytes, 2)}, {0, wire::word_at(bytes, 3)}};
    const std::string data = std::string(bytes) + encode_trailer(name, size, 0, index);
    if (const auto contents = decode_part(name, data)) {
        fuzz::promise(contents->bytes.size() == size, "a part has all its bytes");
        fuzz::promise(index.block_checksums.size / wire::kWordBytes * kPartBlockBytes >= size, "each block has a sum");
    }
}

void read_as_python(std::string_view bytes) {
    const std::string tokens = python_tokens(bytes);
    fuzz::promise(tokens.size() <= (6 * bytes.size()) + 1, "the tokens need little memory");
    fuzz::promise(tokens != python_tokens(std::string(bytes) + "\nx"), "a new statement is a change");
}

}  // namespace

extern "C" int LLVMFuzzerTestOneInput(const std::uint8_t* data, std::size_t size) {
    const std::string_view bytes(reinterpret_cast<const char*>(data), size);
    read_as_table(bytes);
    read_as_part(bytes);
    read_as_python(bytes);
    if (const auto ranges = decode_range_request(bytes)) {
        fuzz::promise(bytes.starts_with(encode_range_request(*ranges)), "a request has one form");
        for (const ByteRange& range : *ranges) {
            fuzz::promise(range.size <= kMaxRangeBytes, "a range needs little memory");
        }
    }
    if (const auto holders = decode_holder_map(bytes)) {
        fuzz::promise(holders->copies_of(0, 0, size).size() <= 2 * holders->nodes.size(), "a node has two copies");
    }
    return 0;
}
