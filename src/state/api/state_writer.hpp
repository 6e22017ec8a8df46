// Takes snapshots of a program's named state.
//
// Owned by Training, and called from the training thread. It remembers the shapes that the state had when it was
// named, because a restarted program will name it with those shapes again.
#pragma once

#include <cstdint>
#include <map>
#include <span>
#include <string>
#include <vector>

#include "ddlaunch/snapshots.hpp"
#include "state/api/state_listing.hpp"

namespace ddl::state {

enum class CopyTiming { kAtOnce, kOverlapped };

class StateWriter {
public:
    // Throws std::invalid_argument if a name or a description is wrong.
    StateWriter(std::span<const ddlaunch::NamedState> state, int rank);

    void take(ddlaunch::Snapshots& snapshots, std::uint64_t step, CopyTiming timing);

private:
    void note_changed_shapes(std::vector<ListedPiece>& pieces);

    std::span<const ddlaunch::NamedState> state_;
    int rank_;
    std::map<std::string, Extents> first_shapes_;
    bool has_warned_of_shape_ = false;
};

}  // namespace ddl::state
