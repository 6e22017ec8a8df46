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

// When the newest snapshot has turned out to be complete on disk.
enum class Thinning : std::uint8_t {
    kPeriodic,   // a whole interval between writes lies before it
    kIrregular,  // at a resume, or after another write that may have come at any time
    kAtStop,     // during the notice of a stop, when the user may have picked an old snapshot already
};

// Returns the index of the snapshot whose two neighbours are closest. Step 0 is a neighbour of the oldest.
//
// With periodic writes, the distances from the newest snapshot should grow by about the same factor from one to the
// next, so factors are compared. Any other last gap may be tiny, and would make all old snapshots look alike. Steps are
// compared then, so that the snapshots of stops and short launches replace each other.
[[nodiscard]] inline std::ptrdiff_t least_needed_snapshot(const wire::SnapshotId& newest,
                                                          const std::vector<wire::SnapshotId>& older,
                                                          bool is_periodic) {
    // The last gap is added to each distance, so that the newest snapshot's own is not zero.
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

// Returns those of `older` that stay beside `newest`. Both lists have the highest step first.
//
// A stop keeps one extra snapshot, and beyond that removes the newest of `older`. So all that were kept before it stay.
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
