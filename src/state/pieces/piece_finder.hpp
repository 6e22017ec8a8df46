// Finds the stored tensors and shards (pieces) from which a requested piece can be assembled. It reads the tables of as
// few snapshot parts as possible.
//
// This class does no I/O except through the ReadTable callback, whose exceptions propagate. Parts are numbered as in
// PartName: a rank's part has the rank's number, and the replicated part has the world size as its number.
#pragma once

#include <functional>
#include <map>

#include "state/format/piece.hpp"

namespace ddl::state {

// Says where one region of a requested tensor is stored: in the piece `stored` of the snapshot part number `part`.
struct PieceSource {
    std::uint64_t part = 0;
    const Piece* stored = nullptr;  // points into a table that the PieceFinder owns
    Box region;
};

// Maps `rank` in a world of `size` ranks to the rank at the same relative position in a world of `other_size` ranks.
[[nodiscard]] inline std::uint64_t proportional_rank(std::uint64_t rank, std::uint64_t size, std::uint64_t other_size) {
    return (2 * rank + 1) * other_size / (2 * size);
}

class PieceFinder {
public:
    using ReadTable = std::function<PieceTable(std::uint64_t part)>;

    // `world_size` is the world size at which the snapshot was taken. Each search for shards begins at the rank
    // `start`.
    PieceFinder(std::uint64_t world_size, std::uint64_t start, ReadTable read_table)
        : world_size_(world_size), start_(start), read_table_(std::move(read_table)) {
    }

    [[nodiscard]] const PieceTable& table(std::uint64_t part);
    // Returns the stored regions that together cover `wanted` exactly once. `wanted` must pass validate_piece(). A
    // piece of kind kOwn is looked up in the part of rank `owner`. An error names the tensor, and says how the snapshot
    // differs from the request.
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
