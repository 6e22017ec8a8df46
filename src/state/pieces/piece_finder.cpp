#include "state/pieces/piece_finder.hpp"

#include <algorithm>
#include <deque>

#include "base/concat.hpp"
#include "state/pieces/shard_search.hpp"

namespace ddl::state {
namespace {

// Limits memory use, since searching for a name that no rank has reads the tables of all ranks. Once this many tables
// are cached, a newly read table is dropped again if it lacks the name.
constexpr std::size_t kMaxUnusedTables = 64;

// Returns whether `stored` is `wanted` saved as raw bytes. Programs that were compiled with release 0.4.0 store CUDA's
// 16-bit and 8-bit floating-point types that way.
bool is_untyped_form_of(const Piece& stored, const Piece& wanted) {
    const bool is_narrow = wanted.type == "F16" || wanted.type == "BF16" || wanted.type.starts_with("F8_");
    return is_narrow && stored.type.starts_with("BYTES") && stored.element_bytes == wanted.element_bytes &&
           stored.global_shape == wanted.global_shape;
}

// Returns the bounding box of the non-empty pieces, or an empty box if all pieces are empty.
Box box_around(const std::vector<const Piece*>& pieces) {
    Box around = pieces.front()->box;
    for (const Piece* const piece : pieces) {
        if (around.elements() == 0) {
            around = piece->box;
        }
        for (std::size_t axis = 0; piece->box.elements() > 0 && axis < around.shape.size(); ++axis) {
            const std::uint64_t end = std::max(around.end(axis), piece->box.end(axis));
            around.offsets[axis] = std::min(around.offsets[axis], piece->box.offsets[axis]);
            around.shape[axis] = end - around.offsets[axis];
        }
    }
    return around;
}

}  // namespace

// The state of the search for one requested piece: the regions that have been found, and those that are still missing.
struct PieceFinder::Assembly {
    const Piece& wanted;
    std::vector<Box> missing{};
    std::vector<PieceSource> sources{};
    std::string misfit{};
    bool has_seen_name = false;
    std::deque<Box> seen_boxes{};  // owns the boxes to which a ShardSearch holds pointers

    [[nodiscard]] bool is_open() const {
        return misfit.empty() && !missing.empty();
    }

    // Moves the missing regions that this part's shards cover into `sources`. Returns the bounding box of those shards,
    // or null if the table lacks the tensor or has it with a different type, shape or kind.
    const Box* take_from(std::uint64_t part, const PieceTable& table) {
        const std::vector<const Piece*> shards = table.find(wanted.name);
        if (shards.empty()) {
            return nullptr;
        }
        const Piece* const stored = shards.front();
        has_seen_name = true;
        if (!have_same_type_and_shape(*stored, wanted) && !is_untyped_form_of(*stored, wanted)) {
            misfit = concat({wanted.name, " is ", type_and_shape_text(*stored), " in the snapshot, but ",
                             type_and_shape_text(wanted), " in the program"});
            return nullptr;
        }
        if (stored->kind == PieceKind::kOwn && wanted.kind != PieceKind::kOwn) {
            misfit = wanted.name + " is one rank's own in the snapshot, but the program shares it between the ranks";
            return nullptr;
        }
        for (const Piece* const shard : shards) {
            for (Box& region : take_overlap(missing, shard->box)) {
                sources.push_back({part, shard, std::move(region)});
            }
        }
        return &seen_boxes.emplace_back(box_around(shards));
    }
};

const PieceTable& PieceFinder::table(std::uint64_t part) {
    const auto known = tables_.find(part);
    return known != tables_.end() ? known->second : tables_.emplace(part, read_table_(part)).first->second;
}

Result<std::vector<PieceSource>> PieceFinder::find(const Piece& wanted, std::uint64_t owner) {
    const bool is_own = wanted.kind == PieceKind::kOwn;
    Assembly assembly{wanted};
    if (wanted.box.elements() > 0) {
        assembly.missing.push_back(wanted.box);
    }
    if (is_own && owner < world_size_) {
        assembly.take_from(owner, table(owner));
    }
    if (!assembly.has_seen_name) {
        assembly.take_from(world_size_, table(world_size_));
    }
    if (!assembly.has_seen_name && !is_own) {
        search_shards(assembly);
    }
    if (!assembly.misfit.empty()) {
        return fail(assembly.misfit);
    }
    if (assembly.missing.empty()) {
        return std::move(assembly.sources);
    }
    if (assembly.has_seen_name) {
        return fail(concat({"no shard of ", wanted.name, " in the snapshot has the element at ",
                            extents_text(assembly.missing.front().offsets)}));
    }
    return fail(concat({wanted.name, " is not in the snapshot", is_own ? " of rank " + std::to_string(owner) : ""}));
}

void PieceFinder::search_shards(Assembly& assembly) {
    ShardSearch search(world_size_, start_);
    search.on_table(start_, assembly.take_from(start_, table(start_)));
    for (auto known = tables_.begin(); known != tables_.end() && assembly.is_open(); ++known) {
        if (known->first != start_ && known->first != world_size_) {
            search.on_table(known->first, assembly.take_from(known->first, known->second));
        }
    }
    while (assembly.is_open()) {
        const std::optional<std::uint64_t> rank = search.next_rank(assembly.missing.front().offsets);
        if (!rank) {
            return;
        }
        const Box* const box = assembly.take_from(*rank, table(*rank));
        search.on_table(*rank, box);
        if (box == nullptr && tables_.size() > kMaxUnusedTables) {
            tables_.erase(*rank);
        }
    }
}

}  // namespace ddl::state
