// Finds the stored pieces from which a wanted piece is assembled, and reads as few tables as it can.
//
// Pure but for the function that reads a table, whose exceptions pass through. Parts are numbered as in a PartName: by
// rank, and the replicated part has the world size as its number.
#pragma once

#include <functional>
#include <map>

#include "state/format/piece.hpp"

namespace ddl::state {

// A region of a wanted piece, and the stored piece that has it.
struct PieceSource {
    std::uint64_t part = 0;
    const Piece* stored = nullptr;  // belongs to the finder
    Box region;
};

// Returns the rank that has the same relative place in a world of another size.
[[nodiscard]] inline std::uint64_t proportional_rank(std::uint64_t rank, std::uint64_t size, std::uint64_t other_size) {
    return (2 * rank + 1) * other_size / (2 * size);
}

class PieceFinder {
public:
    using ReadTable = std::function<PieceTable(std::uint64_t part)>;

    // `world_size` is the snapshot's. Each search begins at the rank `start`.
    PieceFinder(std::uint64_t world_size, std::uint64_t start, ReadTable read_table)
        : world_size_(world_size), start_(start), read_table_(std::move(read_table)) {
    }

    [[nodiscard]] const PieceTable& table(std::uint64_t part);
    // The regions are disjoint, and cover the box of `wanted`, which must be valid. An own piece is looked for in the
    // part of `owner`. An error names the tensor, and says why the snapshot does not fit.
    [[nodiscard]] Result<std::vector<PieceSource>> find(const Piece& wanted, std::uint64_t owner);

private:
    struct Assembly;

    void search_shards(Assembly& assembly);

    std::uint64_t world_size_;
    std::uint64_t start_;
    ReadTable read_table_;
    std::map<std::uint64_t, PieceTable> tables_;
};

}  // namespace ddl::state
