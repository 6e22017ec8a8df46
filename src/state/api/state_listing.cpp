#include "state/api/state_listing.hpp"

#include <algorithm>
#include <array>
#include <memory>
#include <numeric>
#include <optional>
#include <stdexcept>
#include <utility>

#include "base/concat.hpp"
#include "base/text.hpp"

namespace ddl::state {
namespace {

using ddlaunch::NamedState;
using ddlaunch::detail::StateKind;
using ddlaunch::detail::StatePiece;

// Returns 0 for an unknown name.
std::uint64_t bytes_of_type_name(std::string_view type) {
    constexpr std::array<std::string_view, 4> kTypesBySize{"BOOL I8 U8 F8_E4M3 F8_E5M2", "I16 U16 F16 BF16",
                                                           "I32 U32 F32", "I64 U64 F64"};
    for (std::uint64_t bytes = 1; const std::string_view types : kTypesBySize) {
        if (std::ranges::count(split(types, ' '), type) > 0) {
            return bytes;
        }
        bytes *= 2;
    }
    return 0;
}

std::uint64_t element_bytes_of(const StatePiece& piece) {
    const std::uint64_t bytes = piece.element_bytes != 0 ? piece.element_bytes : bytes_of_type_name(piece.type);
    if (bytes == 0) {
        refuse_named_state(piece.name, concat({"has the unknown type \"", piece.type,
                                               "\"; use a name of safetensors, such as F32, BF16, I64 or U8"}));
    }
    return bytes;
}

std::string_view memory_of(const StatePiece& piece) {
    std::int64_t bytes = static_cast<std::int64_t>(element_bytes_of(piece));
    for (const std::uint64_t extent : piece.shape) {
        if (__builtin_mul_overflow(bytes, extent, &bytes)) {
            refuse_named_state(piece.name, "has the impossible shape " + extents_text(piece.shape));
        }
    }
    if (bytes > 0 && piece.data == nullptr) {
        refuse_named_state(piece.name, "is a null pointer; allocate it before you name it");
    }
    return {static_cast<const char*>(piece.data), static_cast<std::size_t>(bytes)};
}

// Reads a shape with one axis as whole rows of the tensor: [12] in a tensor of [8, 3] becomes [4, 3].
Extents shape_as_rows(const Extents& shape, Extents global_shape) {
    if (shape.size() > 1 || global_shape.empty()) {
        return shape;
    }
    const std::uint64_t count = shape.empty() ? 1 : shape.front();
    const auto row = std::accumulate(global_shape.begin() + 1, global_shape.end(), std::uint64_t{1}, std::multiplies());
    if (row == 0 || count % row != 0) {
        return shape;
    }
    global_shape.front() = count / row;
    return global_shape;
}

Box box_of_shard(const NamedState& state, const StatePiece& piece) {
    if (piece.name != state.name) {
        refuse_named_state(state.name, "has several tensors, but a shard is one; name each of them");
    }
    const Extents& whole = state.global_shape;
    Box box{state.offsets, shape_as_rows(piece.shape, whole)};
    bool is_inside = box.shape.size() == whole.size() && box.offsets.size() == whole.size();
    const bool is_empty = std::ranges::count(box.shape, 0) > 0;  // its offsets may lie behind the tensor's end
    for (std::size_t axis = 0; is_inside && !is_empty && axis < whole.size(); ++axis) {
        is_inside = box.offsets[axis] <= whole[axis] && box.shape[axis] <= whole[axis] - box.offsets[axis];
    }
    if (!is_inside) {
        refuse_named_state(state.name,
                           concat({"has the shape ", extents_text(box.shape), " at ", extents_text(box.offsets),
                                   ", which is not inside its global shape ", extents_text(whole)}));
    }
    return box;
}

// Collects what one named object lists.
class ObjectListing final : public ddlaunch::detail::PieceList {
public:
    ObjectListing(const NamedState& state, int rank, const SnapshotContents* loading, StateListing& listing)
        : state_(state), rank_(rank), loading_(loading), listing_(listing) {
    }

    void add(StatePiece piece) override {
        Piece stored = stored_as(piece);
        const std::string_view bytes = memory_of(piece);
        piece.is_resizable = piece.is_resizable && state_.kind != StateKind::kShard;
        listing_.pieces.push_back({std::move(piece), std::move(stored), bytes});
    }

    [[nodiscard]] bool is_loading() const override {
        return loading_ != nullptr;
    }

    [[nodiscard]] bool is_in_snapshot(const std::string& name) const override {
        return is_loading() && loading_->shapes.contains(name);
    }

    [[nodiscard]] std::optional<std::uint64_t> resized_length(const std::string& name) const override {
        if (state_.kind == StateKind::kShard || !is_in_snapshot(name) || loading_->shapes.at(name).empty()) {
            return std::nullopt;
        }
        if (!loading_->resized_since.contains(name) && !is_in_snapshot(concat({kResizedPrefix, name}))) {
            return std::nullopt;
        }
        return loading_->shapes.at(name).front();
    }

    void after_load(std::function<void()> action) override {
        listing_.after_load.push_back(std::move(action));
    }

    void seed_on_new_rank(std::function<void(std::uint64_t)> action) override {
        if (state_.kind == StateKind::kOwn && is_new_rank()) {
            listing_.generators_to_seed.push_back({state_.name, std::move(action)});
        }
    }

    void add_setting(const std::string& name, double value, const std::string& consequence) override {
        const auto copy = std::make_shared<double>(value);
        add({.name = ".setting." + name, .data = copy.get(), .type = "F64", .copy = copy});
        listing_.settings.push_back({name, consequence, value, copy.get()});
    }

private:
    [[nodiscard]] bool is_new_rank() const {
        return is_loading() && loading_->is_new_rank;
    }

    [[nodiscard]] Piece stored_as(const StatePiece& piece) const {
        Piece stored;
        stored.name = piece.name;
        stored.type = piece.type;
        stored.element_bytes = element_bytes_of(piece);
        stored.global_shape = piece.shape;
        stored.box = whole_box(piece.shape);
        if (state_.kind == StateKind::kShard) {
            stored.kind = PieceKind::kShard;
            stored.global_shape = state_.global_shape;
            stored.box = box_of_shard(state_, piece);
        } else if (state_.kind == StateKind::kOwn) {
            stored.kind = PieceKind::kOwn;
        } else if (!piece.is_module_buffer) {
            stored.kind = PieceKind::kReplicated;
        } else if (rank_ == 0 || is_new_rank()) {
            stored.kind = PieceKind::kShard;
        } else {
            stored.kind = PieceKind::kOwn;
            stored.name = ".replica." + piece.name;
        }
        stored.order = piece.order.empty() ? row_major(stored.global_shape.size()) : piece.order;
        return stored;
    }

    const NamedState& state_;
    const int rank_;
    const SnapshotContents* const loading_;
    StateListing& listing_;
};

void add_fresh_state(const std::string& name, const StateListing& fresh, StateListing& listing) {
    if (fresh.generators_to_seed.empty()) {
        listing.kept_fresh.push_back(name);
    }
    std::ranges::copy(fresh.generators_to_seed, std::back_inserter(listing.generators_to_seed));
}

}  // namespace

StateListing list_state(std::span<const NamedState> state, int rank, const SnapshotContents* loading) {
    StateListing listing;
    for (const NamedState& one : state) {
        const bool is_fresh = one.kind == StateKind::kOwn && loading != nullptr && loading->is_new_rank;
        StateListing fresh;
        ObjectListing object(one, rank, loading, is_fresh ? fresh : listing);
        one.list(one.name, object);
        if (is_fresh) {
            add_fresh_state(one.name, fresh, listing);
        }
    }
    return listing;
}

void refuse_named_state(std::string_view name, std::string_view predicate) {
    throw std::invalid_argument(concat({"training: `", name, "` ", predicate}));
}

std::string quoted_state_names(const std::vector<std::string>& names) {
    constexpr std::size_t kMaxShown = 5;
    std::vector<std::string> shown = names;
    shown.resize(std::min(names.size(), kMaxShown));
    const std::size_t rest = names.size() - shown.size();
    return concat({"`", join(shown, "`, `"), "`", rest > 0 ? concat({" and ", std::to_string(rest), " more"}) : ""});
}

}  // namespace ddl::state
