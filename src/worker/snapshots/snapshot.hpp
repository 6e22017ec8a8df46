// What a ddlaunch::Snapshot holds: the parts that this rank has resumed from.
#pragma once

#include <array>
#include <memory>
#include <mutex>
#include <optional>

#include "ddlaunch/snapshots.hpp"
#include "worker/pieces/piece_reader.hpp"
#include "worker/snapshots/resume.hpp"
#include "worker/snapshots/staging.hpp"

namespace ddlaunch {

struct __attribute__((visibility("hidden"))) Snapshot::State {
    struct Part {
        std::optional<ddl::worker::Image> image;
        ddl::worker::PartContents contents;
        std::unique_ptr<ddl::worker::StagingFolder> folder;
    };

    State(const ddl::worker::SnapshotSession& session, ddl::worker::Resumed& resumed, const std::optional<Store>& store,
          const ddl::worker::WaitLimit& limit);

    [[nodiscard]] Part& part(SnapshotPart which) {
        return parts[which == SnapshotPart::kOwn ? 0 : 1];
    }

    ddl::worker::AgentParts agent;
    ddl::wire::SnapshotId id;
    ddl::wire::SnapshotId of_round;  // names the folders
    int local_world_size;
    bool is_from_memory;
    std::array<Part, 2> parts;
    std::optional<ddl::worker::PieceReader> pieces;  // only if the snapshot and the program use pieces
    std::mutex mutex;                                // for the folders
};

}  // namespace ddlaunch
