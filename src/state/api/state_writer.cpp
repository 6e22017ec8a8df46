#include "state/api/state_writer.hpp"

#include <algorithm>
#include <utility>

#include "base/concat.hpp"
#include "state/check/sample.hpp"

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

// Returns the empty piece that marks a snapshot as the training's last. It goes into the replicated part if the
// snapshot has one, and otherwise into the rank's own part, so that the marker does not create an extra part.
ListedPiece last_snapshot_mark(const std::vector<ListedPiece>& pieces) {
    const bool has_replicated_part =
        std::ranges::any_of(pieces, [](const ListedPiece& one) { return one.stored.kind == PieceKind::kReplicated; });
    const Piece mark{.name = std::string(kLastSnapshotMark),
                     .type = "U8",
                     .element_bytes = 1,
                     .kind = has_replicated_part ? PieceKind::kReplicated : PieceKind::kOwn,
                     .global_shape = {0},
                     .box = whole_box({0}),
                     .order = row_major(1)};
    return {{}, mark, {}};
}

// Returns a digest of each replicated tensor, with which the ranks verify that their copies are equal. The samples of
// the resume check cannot be reused here: their lengths depend on the rank's other state, which may differ by rank.
ReplicaDigests digests_of_replicated(const std::vector<ListedPiece>& pieces) {
    std::vector<CheckedTensor> tensors;
    for (const ListedPiece& piece : pieces) {
        if (piece.stored.kind == PieceKind::kReplicated && !piece.stored.name.starts_with('.')) {
            tensors.push_back({{.name = piece.stored.name}, piece.bytes});
        }
    }
    ReplicaDigests digests;
    DeviceMemory memory;
    for (const Sample& sample : take_samples(tensors, memory)) {
        digests[sample.label.name] =
            checksum_of(concat({sample.label.name, std::to_string(sample.tensor_bytes), sample.bytes}));
    }
    return digests;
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
    for (const ListedPiece& piece : list_state(state, rank).pieces) {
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
        if (is_at_end_) {
            listing.pieces.push_back(last_snapshot_mark(listing.pieces));
        }
        write_listed_part(training, SnapshotPart::kReplicated, listing.pieces, timing);
        write_listed_part(training, SnapshotPart::kOwn, listing.pieces, timing);
        if (training.engine().enabled() && training.engine().session().world.world_size > 1) {
            training.engine().compare_replicas(digests_of_replicated(listing.pieces));
        }
    } catch (const std::invalid_argument& error) {
        training.engine().abandon(error.what());  // only the snapshot fails; the training continues
        return;
    } catch (const CopyFailed& error) {
        training.engine().abandon(error.what());
        return;
    }
    training.done();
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
