// What a ddlaunch::Snapshot holds: the parts that this rank has resumed from.
#pragma once

#include <array>
#include <memory>
#include <mutex>
#include <optional>

#include "ddlaunch/snapshots.hpp"
#include "state/engine/resume.hpp"
#include "state/engine/staging.hpp"
#include "state/pieces/piece_reader.hpp"

namespace ddlaunch {

struct __attribute__((visibility("hidden"))) Snapshot::State {
    struct Part {
        std::optional<ddl::state::Image> image;
        ddl::state::PartContents contents;
        std::unique_ptr<ddl::state::StagingFolder> folder;
    };

    State(const ddl::state::SnapshotSession& session, ddl::state::Resumed& resumed, const std::optional<Store>& store,
          const ddl::state::WaitLimit& limit);

    [[nodiscard]] Part& part(SnapshotPart which) {
        return parts[which == SnapshotPart::kOwn ? 0 : 1];
    }

    ddl::state::AgentParts agent;
    ddl::wire::SnapshotId id;
    ddl::wire::SnapshotId of_round;  // names the folders
    int local_world_size;
    bool is_from_memory;
    std::array<Part, 2> parts;
    std::optional<ddl::state::PieceReader> pieces;  // only if the snapshot and the program use pieces
    std::mutex mutex;                               // for the folders
};

}  // namespace ddlaunch
