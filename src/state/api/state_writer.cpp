#include "state/api/state_writer.hpp"

#include <algorithm>
#include <iterator>
#include <utility>

#include "base/concat.hpp"
#include "state/api/native_weights.hpp"

namespace ddl::state {
namespace {

using ddlaunch::SnapshotPart;

ListedPiece resize_mark(const Piece& resized) {
    ListedPiece mark{{}, resized, {}};
    mark.stored.name.insert(0, kResizedPrefix);
    mark.stored.global_shape.front() = 0;
    mark.stored.box.shape.front() = 0;
    return mark;
}

// Returns an empty piece that marks a snapshot. It goes into the replicated part if the snapshot has one, and otherwise
// into the rank's own part, so that the marker does not create an extra part.
ListedPiece snapshot_mark(std::string_view name, const std::vector<ListedPiece>& pieces) {
    const bool has_replicated_part =
        std::ranges::any_of(pieces, [](const ListedPiece& one) { return one.stored.kind == PieceKind::kReplicated; });
    const Piece mark{.name = std::string(name),
                     .type = "U8",
                     .element_bytes = 1,
                     .kind = has_replicated_part ? PieceKind::kReplicated : PieceKind::kOwn,
                     .global_shape = {0},
                     .box = whole_box({0}),
                     .order = row_major(1)};
    return {{}, mark, {}};
}

// Makes each rank store its own copy of the replicated state.
void keep_replicas_apart(std::vector<ListedPiece>& pieces) {
    for (ListedPiece& piece : pieces) {
        piece.stored.kind = piece.stored.kind == PieceKind::kReplicated ? PieceKind::kOwn : piece.stored.kind;
    }
    pieces.push_back(snapshot_mark(kReplicasApartMark, pieces));
}

// Lists the state, and converts any exception into std::invalid_argument, which fails only this snapshot. Listing may
// copy tensors through a framework such as libtorch, whose errors have no more specific common type. If such an error
// has broken the CUDA context, the program's next CUDA call reports it.
StateListing list_for_snapshot(std::span<const ddlaunch::NamedState> state, int rank) try {
    return list_state(state, rank);
} catch (const std::exception& error) {
    const std::string_view text = error.what();
    throw std::invalid_argument(std::string(text.substr(0, text.find('\n'))));
}

// Writes the pieces that belong to `part`, and sets the part's table. Pieces that must be copied immediately are
// written first, and pieces that can be copied in the background follow.
void write_listed_part(OpenTraining& training, SnapshotPart part, const std::vector<ListedPiece>& pieces,
                       CopyTiming timing) {
    std::vector<Piece> table;
    std::uint64_t position = 0;
    const auto lay_out = [&table, &position, &pieces, part, timing](CopyTiming wanted) {
        std::vector<std::string_view> buffers;
        for (const ListedPiece& piece : pieces) {
            const bool is_in_part =
                (piece.stored.kind == PieceKind::kReplicated) == (part == SnapshotPart::kReplicated);
            const bool lasts = !piece.memory.copy && !piece.memory.is_module_buffer;
            if (is_in_part && (lasts ? timing : CopyTiming::kAtOnce) == wanted) {
                table.push_back(piece.stored);
                table.back().position = position;
                position += piece.bytes.size();
                buffers.push_back(piece.bytes);
            }
        }
        std::erase(buffers, std::string_view());
        return buffers;
    };
    if (const auto buffers = lay_out(CopyTiming::kAtOnce); !buffers.empty()) {
        training.engine().write(part, buffers);
    }
    if (const auto buffers = lay_out(CopyTiming::kOverlapped); !buffers.empty()) {
        training.engine().write_async(part, buffers);
    }
    training.engine().set_pieces(part, 0, table);
}

}  // namespace

StateWriter::StateWriter(std::span<const ddlaunch::NamedState> state, int rank) : state_(state), rank_(rank) {
    for (const ddlaunch::NamedState& one : state) {
        if (one.name.empty() || one.name.starts_with('.')) {
            refuse_named_state(one.name, "cannot be a name, which must not be empty or begin with a dot");
        }
    }
    const StateListing listing = list_state(state, rank);
    weights_ = names_of_weights(listing.pieces);
    for (const ListedPiece& piece : listing.pieces) {
        if (!first_shapes_.emplace(piece.memory.name, piece.memory.shape).second) {
            refuse_named_state(piece.memory.name, "is named twice");
        }
    }
}

void StateWriter::take(OpenTraining& training, std::uint64_t step, CopyTiming timing) {
    training.begin(step);
    try {
        StateListing listing = list_for_snapshot(state_, rank_);
        note_changed_shapes(listing.pieces);
        if (WeightWatch* const weights = training.weights()) {
            std::vector<WatchedTensor> tensors = watched(listing.pieces, training.engine().session().world.world_size);
            for (WatchedTensor& tensor : tensors) {
                tensor.role.is_stored_once = tensor.role.is_weight && tensor.role.source == 0 && !weights->are_apart();
            }
            weights->read(WeightOccasion::kSnapshot, tensors);
            if (weights->are_apart()) {
                keep_replicas_apart(listing.pieces);
                training.engine().explain_fixed_size("replicated weights that differ between the ranks");
            }
        }
        if (is_at_end_) {
            listing.pieces.push_back(snapshot_mark(kLastSnapshotMark, listing.pieces));
        }
        write_listed_part(training, SnapshotPart::kReplicated, listing.pieces, timing);
        write_listed_part(training, SnapshotPart::kOwn, listing.pieces, timing);
    } catch (const std::invalid_argument& error) {
        training.engine().abandon(error.what());  // only the snapshot fails; the training continues
        return;
    } catch (const CopyFailed& error) {
        training.engine().abandon(error.what());
        return;
    }
    training.done();
    if (training.must_repeat_snapshot()) {
        take(training, step, timing);
    }
}

// Objects without weights are not listed, so that their save functions run only for snapshots.
void StateWriter::show_weights(OpenTraining& training, WeightOccasion occasion) const {
    WeightWatch* const weights = training.weights();
    if (weights == nullptr) {
        return;
    }
    std::vector<ListedPiece> pieces;
    for (const ddlaunch::NamedState& one : state_) {
        const auto member = weights_.lower_bound(one.name + ".");
        if (weights_.contains(one.name) || (member != weights_.end() && member->starts_with(one.name + "."))) {
            try {
                std::ranges::move(list_for_snapshot({&one, 1}, rank_).pieces, std::back_inserter(pieces));
            } catch (const std::invalid_argument&) {  // NOLINT(bugprone-empty-catch): the next snapshot reports it
            }
        }
    }
    weights->read(occasion, watched(pieces, training.engine().session().world.world_size));
}

// A vector whose length has changed is a record of the training, such as a list of losses, and no weight.
std::vector<WatchedTensor> StateWriter::watched(const std::vector<ListedPiece>& pieces, int world_size) const {
    std::vector<WatchedTensor> tensors;
    for (const auto& [memory, stored, bytes] : pieces) {
        const bool is_weight = weights_.contains(memory.name) && first_shapes_.at(memory.name) == memory.shape;
        const bool is_replica =
            world_size > 1 && stored.kind == PieceKind::kReplicated && !stored.name.starts_with('.');
        if (is_weight || is_replica) {
            tensors.push_back({{stored.name, stored.type, stored.name, is_weight, is_replica ? 0 : -1,
                                is_replica ? DriftCause::kDeclaration : DriftCause::kExcused},
                               bytes});
        }
    }
    return tensors;
}

void StateWriter::take_last(OpenTraining& training, std::uint64_t step) {
    is_at_end_ = true;
    take(training, step, CopyTiming::kAtOnce);
}

void StateWriter::note_changed_shapes(std::vector<ListedPiece>& pieces) {
    std::vector<ListedPiece> marks;
    for (const auto& [memory, stored, bytes] : pieces) {
        const auto first = first_shapes_.find(memory.name);
        const bool is_known = first != first_shapes_.end();
        if (memory.is_made_on_load || (is_known && first->second == memory.shape)) {
            continue;
        }
        if (is_known && memory.is_resizable) {
            marks.push_back(resize_mark(stored));
        } else if (!std::exchange(has_warned_of_shape_, true)) {
            warn_of_snapshots(concat({"`", memory.name, "` did not have the shape ", extents_text(memory.shape),
                                      " when it was named, so a resume will not fit it; allocate it before the "
                                      "Training is made, or name a ddlaunch::Resizable"}));
        }
    }
    pieces.insert(pieces.end(), marks.begin(), marks.end());
}

}  // namespace ddl::state
