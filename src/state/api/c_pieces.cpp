// Implements ddlaunch/detail/pieces.h. Each C function forwards to SnapshotEngine or PieceReader, and converts
// exceptions into status codes.
#include <stdexcept>

#include "state/api/c_handles.hpp"

namespace {

using ddl::state::Extents;
using ddl::state::Piece;
using ddl::state::PieceReader;
using ddl::worker::c::need;
using ddl::worker::c::status_of;

Piece piece_from_c(const ddl_piece& given) {
    need(given.name, "the name of a piece");
    need(given.type, "the type of a piece");
    if (given.dimensions > 0) {
        need(given.global_shape, "the global shape of a piece");
    }
    const auto extents_or = [&given](const std::uint64_t* numbers, const Extents& fallback) {
        return numbers != nullptr ? Extents(numbers, numbers + given.dimensions) : fallback;
    };
    const Extents global_shape = extents_or(given.global_shape, {});
    return {.name = given.name,
            .type = given.type,
            .element_bytes = given.element_bytes,
            .kind = static_cast<ddl::state::PieceKind>(given.kind),
            .global_shape = global_shape,
            .box = {extents_or(given.offsets, Extents(given.dimensions)), extents_or(given.shape, global_shape)},
            .order = extents_or(given.order, ddl::state::row_major(given.dimensions)),
            .position = given.position};
}

std::vector<Piece> pieces_from_c(const ddl_piece* given, std::size_t count) {
    std::vector<Piece> pieces;
    for (std::size_t index = 0; index < count; ++index) {
        need(given, "the list of pieces");
        pieces.push_back(piece_from_c(given[index]));
    }
    return pieces;
}

ddl_piece piece_for_c(const Piece& piece) {
    return {.name = piece.name.c_str(),
            .type = piece.type.c_str(),
            .element_bytes = piece.element_bytes,
            .kind = static_cast<std::uint32_t>(piece.kind),
            .dimensions = static_cast<std::uint32_t>(piece.global_shape.size()),
            .global_shape = piece.global_shape.data(),
            .shape = piece.box.shape.data(),
            .offsets = piece.box.offsets.data(),
            .order = piece.order.data(),
            .position = piece.position};
}

ddl_status with_piece_reader(ddl_snapshot* snapshot, const std::function<void(PieceReader&)>& action) {
    return status_of(snapshot, [snapshot, &action] {
        snapshot->is_misfit = false;
        PieceReader* const reader = snapshot->loaded->pieces();
        if (reader == nullptr) {
            throw std::invalid_argument("snapshots: this snapshot has no named pieces");
        }
        try {
            action(*reader);
        } catch (const ddl::state::Misfit&) {
            snapshot->is_misfit = true;
            throw;
        }
    });
}

}  // namespace

extern "C" {

void ddl_snapshots_use_pieces(ddl_snapshots* snapshots) {
    status_of(snapshots, [&] { snapshots->training->engine().use_pieces(); });
}

void ddl_snapshots_explain_fixed_size(ddl_snapshots* snapshots, const char* cause) {
    status_of(snapshots, [&] { snapshots->training->engine().explain_fixed_size(cause != nullptr ? cause : ""); });
}

ddl_status ddl_snapshots_set_pieces(ddl_snapshots* snapshots, ddl_snapshot_part part, unsigned section,
                                    const ddl_piece* pieces, size_t count) {
    return status_of(snapshots, [&] {
        const auto which = part == DDL_REPLICATED ? ddlaunch::SnapshotPart::kReplicated : ddlaunch::SnapshotPart::kOwn;
        snapshots->training->engine().set_pieces(which, section, pieces_from_c(pieces, count));
    });
}

int ddl_snapshot_has_pieces(const ddl_snapshot* snapshot) {
    return snapshot != nullptr && snapshot->loaded->pieces() != nullptr ? 1 : 0;
}

ddl_status ddl_snapshot_pieces(ddl_snapshot* snapshot, int rank, const ddl_piece** pieces, size_t* count) {
    return with_piece_reader(snapshot, [&](PieceReader& reader) {
        need(pieces, "pieces");
        need(count, "count");
        const std::vector<Piece>& stored = reader.table(rank).pieces();
        std::vector<ddl_piece>& table = snapshot->tables[rank];
        while (table.size() < stored.size()) {
            table.push_back(piece_for_c(stored[table.size()]));
        }
        *pieces = table.data();
        *count = table.size();
    });
}

ddl_status ddl_snapshot_check(ddl_snapshot* snapshot, int owner, const ddl_piece* wanted, size_t count) {
    return with_piece_reader(snapshot, [&](PieceReader& reader) { reader.check(owner, pieces_from_c(wanted, count)); });
}

ddl_status ddl_snapshot_load(ddl_snapshot* snapshot, int owner, const ddl_piece* wanted, void* const* targets,
                             size_t count) {
    return with_piece_reader(snapshot, [&](PieceReader& reader) {
        if (count > 0) {
            need(targets, "targets");
            reader.load(owner, pieces_from_c(wanted, count), {targets, count});
        }
    });
}

int ddl_snapshot_is_misfit(const ddl_snapshot* snapshot) {
    return snapshot != nullptr && snapshot->is_misfit ? 1 : 0;
}

ddl_status ddl_snapshots_agree_on_fit(ddl_snapshots* snapshots, const char* misfit) {
    return status_of(snapshots, [&] { snapshots->training->engine().agree_on_fit(misfit != nullptr ? misfit : ""); });
}

}  // extern "C"
