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

#include "state/api/state_listing.hpp"
#include "state/training/open_training.hpp"

namespace ddl::state {

enum class CopyTiming { kAtOnce, kOverlapped };

class StateWriter {
public:
    // Throws std::invalid_argument if a name or a description is wrong.
    StateWriter(std::span<const ddlaunch::NamedState> state, int rank);

    void take(OpenTraining& training, std::uint64_t step, CopyTiming timing);
    void take_last(OpenTraining& training, std::uint64_t step);  // marks the snapshot as the training's end

private:
    void note_changed_shapes(std::vector<ListedPiece>& pieces);

    std::span<const ddlaunch::NamedState> state_;
    int rank_;
    std::map<std::string, Extents> first_shapes_;
    bool is_at_end_ = false;
    bool has_warned_of_shape_ = false;
};

}  // namespace ddl::state
