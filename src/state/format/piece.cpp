#include "state/format/piece.hpp"

#include <algorithm>
#include <map>

#include "base/concat.hpp"
#include "wire/word_codec.hpp"

namespace ddl::state {

DDL_FIELDS(Box, offsets, shape)
DDL_FIELDS(Piece, name, type, element_bytes, kind, global_shape, box, order, position)

namespace {

constexpr std::uint64_t kMaxTensorBytes = std::uint64_t{1} << 60U;

bool is_c_text(const std::string& text) {
    return !text.empty() && text.find('\0') == std::string::npos;
}

// Returns what is wrong with the piece, as text to follow its name in an error message. Returns null for a valid piece.
const char* fault_of_piece(const Piece& piece) {
    const std::size_t dimensions = piece.global_shape.size();
    if (!is_c_text(piece.name) || !is_c_text(piece.type) || piece.element_bytes == 0 || piece.kind > PieceKind::kOwn) {
        return "needs a name, a type, an element size and a kind";
    }
    if (dimensions > kMaxPieceDimensions || piece.box.shape.size() != dimensions ||
        piece.box.offsets.size() != dimensions) {
        return "needs the same number of axes, at most 64, in its shape, its offsets and its global shape";
    }
    if (!std::ranges::is_permutation(piece.order, row_major(dimensions))) {
        return "needs an order that names each axis once";
    }
    // An empty shard may have any offsets, because an uneven split can place the last ranks past the tensor's end.
    const bool is_empty = std::ranges::count(piece.box.shape, 0U) > 0;
    std::uint64_t room = kMaxTensorBytes / piece.element_bytes;
    for (std::size_t axis = 0; axis < dimensions; ++axis) {
        const std::uint64_t extent = piece.global_shape[axis];
        if (piece.box.shape[axis] > extent || (!is_empty && piece.box.offsets[axis] > extent - piece.box.shape[axis])) {
            return "does not lie inside its global shape";
        }
        room /= std::max<std::uint64_t>(extent, 1);
    }
    return room == 0 || piece.position > kMaxTensorBytes ? "is too large" : nullptr;
}

// Returns whether both pieces are shards with the same type and global shape. Only then may they share a name in a
// table.
bool are_shards_of_one_tensor(const Piece& one, const Piece& other) {
    return one.kind == PieceKind::kShard && other.kind == PieceKind::kShard && have_same_type_and_shape(one, other);
}

unexpected<Error> refuse_repeated_name(const std::string& name) {
    return fail("two pieces have the name " + name);
}

}  // namespace

Result<void> validate_piece(const Piece& piece) {
    if (const char* const fault = fault_of_piece(piece)) {
        return fail(concat({"the piece ", piece.name, " ", fault}));
    }
    return {};
}

bool have_same_type_and_shape(const Piece& one, const Piece& other) {
    return one.type == other.type && one.element_bytes == other.element_bytes && one.global_shape == other.global_shape;
}

std::string extents_text(const Extents& extents) {
    std::string text;
    for (const std::uint64_t extent : extents) {
        text += concat({text.empty() ? "" : ", ", std::to_string(extent)});
    }
    return concat({"[", text, "]"});
}

std::string type_and_shape_text(const Piece& piece) {
    return concat({piece.type, " ", extents_text(piece.global_shape)});
}

Result<void> TableSections::set(unsigned index, std::span<const Piece> pieces) {
    if (index >= sections_.size()) {
        return fail("a table has no section " + std::to_string(index));
    }
    auto section = std::make_shared<Section>();
    std::map<std::string_view, const Piece*> first_of_name;
    for (const Piece& piece : pieces) {
        if (Result<void> valid = validate_piece(piece); !valid) {
            return valid;
        }
        const auto [first, is_new] = first_of_name.emplace(piece.name, &piece);
        if (!is_new && !are_shards_of_one_tensor(*first->second, piece)) {
            return refuse_repeated_name(piece.name);
        }
        section->names.insert(piece.name);
        if (piece.bytes() > 0 && piece.position + piece.bytes() > section->end) {
            section->end = piece.position + piece.bytes();
            section->last_name = piece.name;
        }
        section->encoded += wire::encode_fields(piece);
    }
    section->count = pieces.size();
    sections_[index] = pieces.empty() ? nullptr : section;
    return {};
}

bool TableSections::empty() const {
    return std::ranges::all_of(sections_, [](const auto& section) { return section == nullptr; });
}

Result<std::string> TableSections::encode(std::uint64_t part_bytes) const {
    std::string encoded;
    std::uint64_t count = 0;
    std::vector<std::string_view> names;
    for (const auto& section : sections_) {
        if (!section) {
            continue;
        }
        if (section->end > part_bytes) {
            return fail(concat({"the piece ", section->last_name, " ends behind the bytes that were written"}));
        }
        const auto added = names.insert(names.end(), section->names.begin(), section->names.end());
        std::inplace_merge(names.begin(), added, names.end());
        encoded += section->encoded;
        count += section->count;
    }
    if (const auto repeated = std::ranges::adjacent_find(names); repeated != names.end()) {
        return refuse_repeated_name(std::string(*repeated));
    }
    return count == 0 ? encoded : wire::encode_words({count}) + encoded;
}

std::optional<PieceTable> PieceTable::decode(std::string_view encoded, std::uint64_t part_bytes) {
    PieceTable table;
    if (encoded.empty()) {
        return table;
    }
    const auto is_valid = [part_bytes](const Piece& piece) {
        return fault_of_piece(piece) == nullptr && (piece.bytes() == 0 || piece.position + piece.bytes() <= part_bytes);
    };
    std::optional<std::vector<Piece>> pieces = wire::decode_fields<std::vector<Piece>>(encoded);
    if (!pieces || !std::ranges::all_of(*pieces, is_valid)) {
        return std::nullopt;
    }
    table.pieces_ = std::move(*pieces);
    for (std::size_t index = 0; index < table.pieces_.size(); ++index) {
        table.by_name_.push_back(index);
    }
    const auto piece_at = [&table](std::uint64_t index) -> const Piece& {
        return table.pieces_[index];
    };
    const auto clash = [](const Piece& one, const Piece& other) {
        return one.name == other.name && !are_shards_of_one_tensor(one, other);
    };
    std::ranges::sort(
        table.by_name_, [](const Piece& one, const Piece& other) { return one.name < other.name; }, piece_at);
    if (std::ranges::adjacent_find(table.by_name_, clash, piece_at) != table.by_name_.end()) {
        return std::nullopt;
    }
    return table;
}

std::vector<const Piece*> PieceTable::find(std::string_view name) const {
    const auto name_at = [this](std::uint64_t index) -> std::string_view {
        return pieces_[index].name;
    };
    std::vector<const Piece*> found;
    auto index = std::ranges::lower_bound(by_name_, name, {}, name_at);
    for (; index != by_name_.end() && name_at(*index) == name; ++index) {
        found.push_back(&pieces_[*index]);
    }
    return found;
}

}  // namespace ddl::state
