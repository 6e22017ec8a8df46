// Defines a Piece, which is a named tensor or shard in a snapshot, and the table of pieces that describes the bytes of
// one snapshot part.
//
// This code does no I/O. <ddlaunch/detail/pieces.h> explains the members of a piece. Decoding validates a table, so
// arithmetic on its pieces cannot overflow or reach outside the part.
#pragma once

#include <array>
#include <memory>
#include <optional>
#include <set>
#include <span>
#include <string>
#include <string_view>
#include <vector>

#include "base/result.hpp"
#include "state/format/box.hpp"

namespace ddl::state {

inline constexpr std::size_t kMaxPieceDimensions = 64;

enum class PieceKind : std::uint64_t { kReplicated, kShard, kOwn };

struct Piece {
    std::string name;
    std::string type;
    std::uint64_t element_bytes = 1;
    PieceKind kind = PieceKind::kOwn;
    Extents global_shape{};
    Box box{};
    Extents order{};
    std::uint64_t position = 0;

    [[nodiscard]] std::uint64_t bytes() const {
        return box.elements() * element_bytes;
    }
    [[nodiscard]] DenseLayout layout() const {
        return {box, order};
    }
    friend bool operator==(const Piece&, const Piece&) = default;
};

// Checks that the piece's members are consistent. The error names the piece and the problem.
[[nodiscard]] Result<void> validate_piece(const Piece& piece);
[[nodiscard]] bool have_same_type_and_shape(const Piece& one, const Piece& other);
// Formats the piece's type and global shape for a message, as in "F32 [8, 3]".
[[nodiscard]] std::string type_and_shape_text(const Piece& piece);
// Formats a shape for a message, as in "[8, 3]".
[[nodiscard]] std::string extents_text(const Extents& extents);

// Builds the table of pieces for a snapshot part that is being written. The table has four sections that are set
// separately. Each section is encoded once when it is set, and copies of this object share the encoded sections.
class TableSections {
public:
    [[nodiscard]] Result<void> set(unsigned index, std::span<const Piece> pieces);
    [[nodiscard]] bool empty() const;
    // Returns the encoded table. Fails if a piece extends past `part_bytes`, or if a piece's name occurs in two
    // sections.
    [[nodiscard]] Result<std::string> encode(std::uint64_t part_bytes) const;

private:
    struct Section {
        std::string encoded;
        std::set<std::string> names;
        std::uint64_t count = 0;
        std::uint64_t end = 0;  // the highest end offset of any piece in this section
        std::string last_name;  // the name of the piece that ends at `end`
    };

    std::array<std::shared_ptr<const Section>, 4> sections_;  // an entry is null if its section has no pieces
};

// The decoded table of a stored snapshot part. It lists the part's tensors (pieces) and where their bytes are.
class PieceTable {
public:
    // Returns nullopt unless all pieces are valid and lie inside the part's bytes, and only shards share a name.
    [[nodiscard]] static std::optional<PieceTable> decode(std::string_view encoded, std::uint64_t part_bytes);

    [[nodiscard]] const std::vector<Piece>& pieces() const {
        return pieces_;
    }
    // Returns all pieces with this name. If there are several, they are shards of one tensor, with the same type and
    // global shape.
    [[nodiscard]] std::vector<const Piece*> find(std::string_view name) const;

private:
    std::vector<Piece> pieces_;
    Extents by_name_;  // the indexes of the pieces, sorted by their names
};

}  // namespace ddl::state
