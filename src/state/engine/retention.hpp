// Decides which of a training's complete snapshots are kept on disk, so that a user can go back to a step before the
// training diverged.
//
// This code does no I/O. Every node gets the same answer from the same list, so all keep their parts of the same
// snapshots.
#pragma once

#include <algorithm>
#include <cstddef>
#include <vector>

#include "wire/snapshot_name.hpp"

namespace ddl::state {

inline constexpr std::size_t kOlderSnapshotsOnDisk = 3;

// The occasion on which the newest snapshot was found complete on disk. It determines which older snapshot is removed.
enum class Thinning : std::uint8_t {
    // The snapshot was written a full disk interval after the previous one.
    kPeriodic,
    // The snapshot was found at a resume, or was written at an arbitrary time after the previous one.
    kIrregular,
    // The job has been told to stop. The user may already have picked an old snapshot to resume from.
    kAtStop,
};

// Returns the index in `older` of the snapshot whose removal leaves the smallest gap, that is, whose two neighbours are
// closest to each other. Step 0 counts as a neighbour of the oldest snapshot.
//
// With periodic writes, the distances from the newest snapshot should grow geometrically, so a gap is measured as the
// ratio of two distances. After any other write, the last two snapshots may be very close, and the ratios of all old
// snapshots would look alike. A gap is then measured in steps, so that the snapshots of stops and short launches
// replace each other.
[[nodiscard]] inline std::ptrdiff_t least_needed_snapshot(const wire::SnapshotId& newest,
                                                          const std::vector<wire::SnapshotId>& older,
                                                          bool is_periodic) {
    // The gap between the last two snapshots is added to each distance, so that the newest snapshot's distance is not
    // zero.
    const auto last_gap = static_cast<double>(newest.step - older.front().step);
    std::vector<double> distances{last_gap};
    for (const wire::SnapshotId& id : older) {
        distances.push_back(static_cast<double>(newest.step - id.step) + last_gap);
    }
    distances.push_back(static_cast<double>(newest.step) + last_gap);
    std::vector<double> holes;
    for (std::size_t index = 0; index < older.size(); ++index) {
        holes.push_back(is_periodic ? distances[index + 2] / distances[index]
                                    : distances[index + 2] - distances[index]);
    }
    return std::ranges::min_element(holes) - holes.begin();
}

// Returns the snapshots of `older` that are kept in addition to `newest`. `older` and the result are sorted by
// descending step.
//
// At a stop, one more snapshot than usual is kept, and any excess is removed from the newest end of `older`. So the old
// snapshots that the user could see before the stop all remain.
[[nodiscard]] inline std::vector<wire::SnapshotId> thin_out(const wire::SnapshotId& newest,
                                                            std::vector<wire::SnapshotId> older, Thinning when) {
    std::erase_if(older, [&newest](const wire::SnapshotId& id) { return id.step >= newest.step; });
    const bool is_stop = when == Thinning::kAtStop;
    while (older.size() > kOlderSnapshotsOnDisk + (is_stop ? 1U : 0U)) {
        older.erase(older.begin() + (is_stop ? 0 : least_needed_snapshot(newest, older, when == Thinning::kPeriodic)));
    }
    return older;
}

}  // namespace ddl::state
