#include "state/api/state_listing.hpp"

#include <algorithm>
#include <array>
#include <limits>
#include <memory>
#include <numeric>
#include <optional>
#include <sstream>
#include <stdexcept>
#include <utility>

#include "base/concat.hpp"
#include "base/text.hpp"

namespace ddl::state {
namespace {

using ddlaunch::NamedState;
using ddlaunch::detail::StateKind;
using ddlaunch::detail::StatePiece;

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

// Interprets a one-dimensional shard as whole rows of the global tensor: [12] in a tensor of [8, 3] becomes [4, 3].
// Returns `shape` unchanged if it has several axes or is not a whole number of rows.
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
    // An empty shard is exempt from the bounds check, because its offsets may lie past the end of the tensor.
    const bool is_empty = std::ranges::count(box.shape, 0) > 0;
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

std::string saved_bytes(const std::string& name, const ddlaunch::SaveAndLoad& functions) try {
    std::ostringstream stream;
    stream.exceptions(std::ios::failbit | std::ios::badbit);
    // The stream's default precision would round the floating-point numbers that the program writes.
    stream.precision(std::numeric_limits<long double>::max_digits10);
    functions.save(stream);
    return std::move(stream).str();
} catch (const std::exception& error) {
    refuse_named_state(name, concat({"could not be saved: ", error.what()}));
}

// Adds the pieces of one named object to a StateListing. This is the only class that implements PieceList, so a
// PieceList can safely be cast to it.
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
        const bool is_resized =
            is_loading() && (loading_->resized_since.contains(name) || is_in_snapshot(concat({kResizedPrefix, name})));
        return is_resized ? stored_length(name) : std::nullopt;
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

    void add_current_view(const std::string& name, const ddlaunch::Resizable& buffer) {
        ddlaunch::detail::list_pieces(name, buffer.view(), *this);
        Piece& stored = listing_.pieces.back().stored;
        if (buffer.resize && state_.kind != StateKind::kShard && !stored.global_shape.empty()) {
            listing_.pieces.back().memory.is_made_on_load = true;
            if (const auto length = stored_length(name); length && *length != stored.global_shape.front()) {
                stored.global_shape.front() = *length;
                stored.box = whole_box(stored.global_shape);
                after_load(std::bind_front(buffer.resize, *length));
            }
        }
        listing_.late_targets[name] = [&state = state_, rank = rank_, view = buffer.view, wanted = stored] {
            StateListing now;
            ObjectListing object(state, rank, nullptr, now);
            ddlaunch::detail::list_pieces(wanted.name, view(), object);
            const ListedPiece& piece = now.pieces.front();
            if (piece.stored.type != wanted.type || piece.stored.box.shape != wanted.box.shape) {
                refuse_named_state(wanted.name, concat({"must be ", type_and_shape_text(wanted),
                                                        " for the load, but its function now returns ",
                                                        type_and_shape_text(piece.stored)}));
            }
            return piece.memory.data;
        };
    }

    void add_saved(const std::string& name, const ddlaunch::SaveAndLoad& functions) {
        if (!functions.save || !functions.load || state_.kind == StateKind::kShard) {
            refuse_named_state(name, "needs both a save and a load function, and cannot be a shard");
        }
        const auto length = stored_length(name);
        const auto bytes =
            std::make_shared<std::string>(length ? std::string(*length, '\0') : saved_bytes(name, functions));
        add({.name = name,
             .data = bytes->data(),
             .type = "U8",
             .shape = {bytes->size()},
             .copy = bytes,
             .is_made_on_load = true});
        if (length) {
            after_load([name, load = functions.load, bytes] {
                std::istringstream stream(std::move(*bytes));
                load(stream);
                // A load function that reads until the end of the stream sets failbit together with eofbit. That is no
                // error.
                if (stream.fail() && !stream.eof()) {
                    refuse_named_state(name, "could not be read by its load function");
                }
            });
        }
    }

private:
    [[nodiscard]] std::optional<std::uint64_t> stored_length(const std::string& name) const {
        if (state_.kind == StateKind::kShard || !is_in_snapshot(name) || loading_->shapes.at(name).empty()) {
            return std::nullopt;
        }
        return loading_->shapes.at(name).front();
    }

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

namespace ddlaunch::detail {

void StateAdapter<Resizable>::list(const std::string& name, const Resizable& buffer, PieceList& pieces) {
    static_cast<ddl::state::ObjectListing&>(pieces).add_current_view(name, buffer);
}

void StateAdapter<SaveAndLoad>::list(const std::string& name, const SaveAndLoad& functions, PieceList& pieces) {
    static_cast<ddl::state::ObjectListing&>(pieces).add_saved(name, functions);
}

}  // namespace ddlaunch::detail
