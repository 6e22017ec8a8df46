// How far a training has come, and what of it this node knows to be on disk.
//
// SnapshotKeeper fills it for the result file, and run::Driver adds the last step. Nodes write their last snapshot
// after they have parted, so each may know only of its own share.
#pragma once

#include <cstdint>
#include <optional>
#include <set>
#include <string>

#include "wire/snapshot_name.hpp"

namespace ddl::core {

struct SavedWork {
    std::string directory{};  // it is empty if no snapshots outlive the job
    wire::SnapshotId complete{};
    wire::SnapshotId partial{};  // a newer snapshot, of which this node has written `parts`
    std::set<std::uint64_t> parts{};
    std::optional<std::int64_t> last_step{};
};

}  // namespace ddl::core
