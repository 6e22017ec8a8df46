// Parts of format 2: their tables, and reading ranges of copies that are damaged or gone.
#include "state/pieces/part_reader.hpp"

#include <gmock/gmock.h>

#include <algorithm>
#include <random>

#include "state/engine/draft.hpp"

namespace ddl::state {
namespace {

using testing::AllOf;
using testing::HasSubstr;

constexpr wire::PartName kPartOfPieces{{.run = 1, .nonce = 9, .world_size = 2, .layout = 13}, 1};

Piece flat_piece(const std::string& name, std::uint64_t size) {
    return {name, "U8", 1, PieceKind::kShard, {size}, whole_box({size}), {0}};
}

struct StoredPart {
    explicit StoredPart(std::size_t size) : bytes(size, '\0') {
        std::ranges::generate(bytes, [random = std::minstd_rand()]() mutable { return static_cast<char>(random()); });
        SnapshotDraft draft;
        SnapshotDraft::Part& part = draft.parts[0];
        part.buffer = StateBuffer();
        part.buffer->append(bytes);
        EXPECT_TRUE(part.table.emplace().set(2, std::vector{flat_piece("w", size)}));
        pack_draft(draft);
        EXPECT_EQ(part.checksum.value(), checksum_of(part.buffer->data()));
        file = std::string(kCheckpointHeaderBytes, '-').append(part.buffer->data());
        file += encode_trailer(kPartOfPieces, part.bytes, 5, part.index);
    }

    // `damaged` has positions in the part's data.
    PartCopy copy(const std::string& place, const Extents& damaged = {}) {
        std::string content = file;
        for (const std::uint64_t position : damaged) {
            content.at(kCheckpointHeaderBytes + position) ^= 1;
        }
        const auto read = [this, content](std::span<const ByteRange> ranges, const RangeConsumer& consume) {
            for (const auto& [offset, size] : ranges) {
                bytes_read += size;
                const std::size_t start = offset == ByteRange::kAtEnd ? content.size() - size : offset;
                if (Result<void> consumed = consume(content.substr(start, size)); !consumed) {
                    return consumed;
                }
            }
            return Result<void>();
        };
        return {place, read};
    }

    Result<std::string> read_all(std::vector<PartCopy> copies) const {
        PartReader reader(kPartOfPieces, std::move(copies));
        if (const Result<PieceTable> table = reader.read_table(); !table) {
            return unexpected(table.error());
        }
        std::string target(bytes.size(), '\0');
        const Result<void> read = reader.read({{0, target.size(), target.data()}}, fill_host_memory);
        return read ? Result<std::string>(target) : unexpected(read.error());
    }

    std::string bytes;
    std::string file;
    std::uint64_t bytes_read = 0;
};

TEST(PartReader, ReadsOnlyTheBlocksUnderItsStretches) {
    StoredPart part(20 * kPartBlockBytes + 7);
    std::string target(130, '\0');
    const std::uint64_t border = 3 * kPartBlockBytes;
    const std::uint64_t tail = part.bytes.size() - 20;
    PartReader reader(kPartOfPieces, {part.copy("a", {0})});
    ASSERT_TRUE(reader.read({{tail, 20, &target[0]}, {border - 50, 100, &target[20]}, {border - 30, 10, &target[120]}},
                            fill_host_memory));
    EXPECT_EQ(target,
              part.bytes.substr(tail) + part.bytes.substr(border - 50, 100) + part.bytes.substr(border - 30, 10));
    EXPECT_LT(part.bytes_read, 3 * kPartBlockBytes + 1000);
}

TEST(PartReader, FindsDamageInAnyByteAndTurnsToTheNextCopy) {
    StoredPart part(50);
    for (std::uint64_t position = 0; position < part.file.size() - kCheckpointHeaderBytes; ++position) {
        EXPECT_FALSE(part.read_all({part.copy("a", {position})})) << position;
        EXPECT_EQ(part.read_all({part.copy("a", {position}), part.copy("b")}).value_or(""), part.bytes) << position;
    }
}

TEST(PartReader, CopiesWithDifferentDamageCompleteEachOther) {
    StoredPart part(3 * kMaxRangeBytes);
    const auto read = part.read_all({part.copy("a", {0, 2 * kMaxRangeBytes}), part.copy("b", {kMaxRangeBytes})});
    EXPECT_TRUE(read.value_or("") == part.bytes);
}

TEST(PartReader, TellsAHolderThatIsGoneFromDamage) {
    StoredPart part(50);
    const PartCopy gone{"far", [](auto, const auto&) -> Result<void> {
                            return unexpected(Error{"gone", true});
                        }};
    EXPECT_TRUE(part.read_all({gone, part.copy("near")}));
    EXPECT_FALSE(part.read_all({part.copy("near", {1})}).error().is_missing);
    const Error error = part.read_all({gone, part.copy("near", {1})}).error();
    EXPECT_TRUE(error.is_missing);
    EXPECT_THAT(error.message, AllOf(HasSubstr("far: gone"), HasSubstr("near: its block 0")));
}

TEST(PartReader, RefusesAnotherRanksPart) {
    StoredPart part(50);
    EXPECT_FALSE(PartReader({kPartOfPieces.snapshot, 0}, {part.copy("a")}).read_table());
}

TEST(PieceTable, JoinsItsSectionsAndRefusesContradictions) {
    const std::vector pieces{flat_piece("b", 8), flat_piece("a", 4)};
    TableSections table;
    ASSERT_TRUE(table.set(0, std::span(pieces).first(1)) && table.set(3, std::span(pieces).last(1)));
    EXPECT_EQ(PieceTable::decode(*table.encode(8), 8)->pieces(), pieces);
    EXPECT_FALSE(PieceTable::decode(*table.encode(8), 7));
    EXPECT_FALSE(table.encode(7));
    EXPECT_FALSE(table.set(4, pieces));
    Piece other_type = pieces[0];
    other_type.type = "I8";
    EXPECT_FALSE(table.set(1, std::vector{pieces[0], other_type}));
    ASSERT_TRUE(table.set(1, pieces));
    EXPECT_FALSE(table.encode(8)) << "two sections have the same names";
}

TEST(PieceTable, RefusesPiecesThatAreNotValid) {
    std::vector<Piece> pieces(5, flat_piece("w", 8));
    pieces[0].box.offsets = {1};
    pieces[1].box.offsets = {UINT64_MAX};
    pieces[2].order = {1};
    pieces[3].element_bytes = UINT64_MAX / 8 + 1;
    pieces[4].box.shape = {};
    for (const Piece& piece : pieces) {
        EXPECT_FALSE(validate_piece(piece)) << &piece - pieces.data();
    }
}

}  // namespace
}  // namespace ddl::state
