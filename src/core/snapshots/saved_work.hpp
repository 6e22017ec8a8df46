// Describes how far a training has come, and which of its snapshots this node knows to be on disk.
//
// SnapshotKeeper fills in this struct for the result file, and run::Driver adds the last step. Nodes write their last
// snapshot after they have disconnected from each other, so each node may know only of the parts that it wrote itself.
#pragma once

#include <cstdint>
#include <optional>
#include <set>
#include <string>

#include "wire/snapshot_name.hpp"

namespace ddl::core {

struct SavedWork {
    // The directory of the snapshots. It is empty if no snapshots outlive the job.
    std::string directory{};
    wire::SnapshotId complete{};
    // A snapshot newer than `complete`, of which this node has written only the parts listed in `parts`.
    wire::SnapshotId partial{};
    std::set<std::uint64_t> parts{};
    std::optional<std::int64_t> last_step{};
};

}  // namespace ddl::core
