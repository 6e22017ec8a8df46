// Which of a training's complete snapshots stay on disk, so that a user can go back before a divergence.
//
// Pure. Every node gets the same answer from the same list, and so keeps its parts of the same snapshots.
#pragma once

#include <algorithm>
#include <cstddef>
#include <vector>

#include "wire/snapshot_name.hpp"

namespace ddl::state {

inline constexpr std::size_t kOlderSnapshotsOnDisk = 3;

// Returns those of `older` that stay beside `newest`. Both lists have the highest step first.
//
// The distances from the newest snapshot should grow by about the same factor from one to the next, up to the start of
// the training. So the snapshot that goes is the one whose two neighbours differ by the smallest factor.
[[nodiscard]] inline std::vector<wire::SnapshotId> thin_out(const wire::SnapshotId& newest,
                                                            std::vector<wire::SnapshotId> older) {
    std::erase_if(older, [&newest](const wire::SnapshotId& id) { return id.step >= newest.step; });
    while (older.size() > kOlderSnapshotsOnDisk) {
        // The last gap is added to each distance, so that the newest snapshot's own is not zero.
        const auto last_gap = static_cast<double>(newest.step - older.front().step);
        std::vector<double> distances{last_gap};
        for (const wire::SnapshotId& id : older) {
            distances.push_back(static_cast<double>(newest.step - id.step) + last_gap);
        }
        distances.push_back(static_cast<double>(newest.step) + last_gap);
        std::vector<double> factors;
        for (std::size_t index = 0; index < older.size(); ++index) {
            factors.push_back(distances[index + 2] / distances[index]);
        }
        older.erase(older.begin() + (std::ranges::min_element(factors) - factors.begin()));
    }
    return older;
}

}  // namespace ddl::state
