// The calls of a Snapshots object that only the library's own interfaces make (ddlaunch/detail/training.h says more).
//
// Implemented in snapshots.cpp and snapshot.cpp, and called from the training thread.
#pragma once

#include <string>

#include "ddlaunch/snapshots.hpp"
#include "state/memory/copy_plan.hpp"
#include "state/pieces/piece_reader.hpp"
#include "state/training/start.hpp"

namespace ddlaunch::detail {

struct SnapshotsAccess {
    [[nodiscard]] static ddl::state::ProgramFacts& program(Snapshots& snapshots);
    // Agrees on the training unless that is done. Null: there is no agent that holds snapshots.
    static ddl::state::TrainingStart* choose(Snapshots& snapshots, Store::Timeout timeout);
    [[nodiscard]] static ddl::state::TrainingStart* chosen(Snapshots& snapshots);  // null before choose()

    static void observe(Snapshots& snapshots, const std::string& line);
    [[nodiscard]] static std::string observed(Snapshots& snapshots);

    static void expect_sum(Snapshots& snapshots, SnapshotPart part, const ddl::state::ExpectedSum& sum);

    // ddlaunch/detail/pieces.h describes these.
    static void use_pieces(Snapshots& snapshots);
    static void explain_fixed_size(Snapshots& snapshots, std::string cause);
    static void set_pieces(Snapshots& snapshots, SnapshotPart part, unsigned section,
                           std::span<const ddl::state::Piece> pieces);
    [[nodiscard]] static ddl::state::PieceReader* pieces(const Snapshot& snapshot);  // null: it is of format 1
    static void agree_on_fit(Snapshots& snapshots, const std::string& misfit);       // empty: this rank's state fits

    static void delay_stop(Snapshots& snapshots);
    static void allow_stop(Snapshots& snapshots);
};

}  // namespace ddlaunch::detail
