// LoadedSnapshot gives the program access to the parts of the snapshot that this rank has resumed from.
//
// SnapshotEngine creates the object, which may outlive the engine. The methods are documented in ddlaunch::Snapshot.
#pragma once

#include <array>
#include <memory>
#include <mutex>
#include <optional>

#include "ddlaunch/snapshots.hpp"
#include "state/engine/resume.hpp"
#include "state/engine/staging.hpp"
#include "state/pieces/piece_reader.hpp"

namespace ddl::state {

class LoadedSnapshot {
public:
    LoadedSnapshot(const SnapshotSession& session, Resumed& resumed, const std::optional<ddlaunch::Store>& store,
                   const WaitLimit& limit);

    [[nodiscard]] std::uint64_t step() const {
        return id_.step;
    }
    [[nodiscard]] int world_size() const {
        return static_cast<int>(id_.world_size);
    }
    [[nodiscard]] bool from_memory() const {
        return is_from_memory_;
    }
    // Returns the reader for named pieces, or null unless both the snapshot and the program use pieces.
    [[nodiscard]] PieceReader* pieces() {
        return pieces_ ? &*pieces_ : nullptr;
    }
    [[nodiscard]] std::string_view bytes(ddlaunch::SnapshotPart part) const;
    void read(ddlaunch::SnapshotPart part, std::size_t offset, const std::vector<ddlaunch::Buffer>& buffers) const;
    void fill(const std::vector<ddlaunch::Buffer>& buffers) const;
    [[nodiscard]] std::string folder(ddlaunch::SnapshotPart part);

private:
    struct Part {
        std::optional<Image> image;
        PartContents contents;
        std::unique_ptr<StagingFolder> folder;
    };

    AgentParts agent_;
    wire::SnapshotId id_;
    // An id with the current round and the loaded step. The staging folders are named after it.
    wire::SnapshotId of_round_;
    int local_world_size_;
    bool is_from_memory_;
    // The rank's own part and the replicated part, indexed by SnapshotPart.
    std::array<Part, 2> parts_;
    std::optional<PieceReader> pieces_;
    // The mutex guards the creation of the parts' folders.
    std::mutex mutex_;
};

}  // namespace ddl::state
