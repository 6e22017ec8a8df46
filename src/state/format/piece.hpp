// A named piece of a training's state, and the table of pieces that describes the bytes of a part.
//
// Pure. <ddlaunch/detail/pieces.h> explains the members. A table that has been decoded is valid, so that arithmetic on
// its pieces cannot overflow or leave the part.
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

// The error names the piece, and says which of its members contradict each other.
[[nodiscard]] Result<void> validate_piece(const Piece& piece);
[[nodiscard]] bool have_same_type_and_shape(const Piece& one, const Piece& other);
[[nodiscard]] std::string type_and_shape_text(const Piece& piece);  // "F32 [8, 3]"
[[nodiscard]] std::string extents_text(const Extents& extents);     // "[8, 3]"

// The table of a part that is being taken. Its sections are encoded once, and copies of the object share them.
class TableSections {
public:
    [[nodiscard]] Result<void> set(unsigned index, std::span<const Piece> pieces);
    [[nodiscard]] bool empty() const;
    // Fails if a piece ends behind the part's bytes, or if two sections have the same name.
    [[nodiscard]] Result<std::string> encode(std::uint64_t part_bytes) const;

private:
    struct Section {
        std::string encoded;
        std::set<std::string> names;
        std::uint64_t count = 0;
        std::uint64_t end = 0;  // the position behind the piece that ends last
        std::string last_name;  // the name of that piece
    };

    std::array<std::shared_ptr<const Section>, 4> sections_;  // null: the section has no pieces
};

// The table of a stored part.
class PieceTable {
public:
    // Returns nullopt unless all pieces are valid and lie inside the part's bytes, and only shards share a name.
    [[nodiscard]] static std::optional<PieceTable> decode(std::string_view encoded, std::uint64_t part_bytes);

    [[nodiscard]] const std::vector<Piece>& pieces() const {
        return pieces_;
    }
    // Several results are shards of one tensor, with the same type and global shape.
    [[nodiscard]] std::vector<const Piece*> find(std::string_view name) const;

private:
    std::vector<Piece> pieces_;
    Extents by_name_;  // the indexes of the pieces, sorted by their names
};

}  // namespace ddl::state
