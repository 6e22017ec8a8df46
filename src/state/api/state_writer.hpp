// Takes snapshots of a program's named state.
//
// Training owns the StateWriter, and calls it from the training thread. The writer remembers the shapes that the state
// had at its construction. A restarted program will have those shapes again, so any later change matters for a resume.
#pragma once

#include <cstdint>
#include <map>
#include <set>
#include <span>
#include <string>
#include <vector>

#include "state/api/state_listing.hpp"
#include "state/training/open_training.hpp"

namespace ddl::state {

enum class CopyTiming { kAtOnce, kOverlapped };

class StateWriter {
public:
    // Throws std::invalid_argument if a name is invalid or used twice, or if a tensor is described wrongly.
    StateWriter(std::span<const ddlaunch::NamedState> state, int rank);

    void take(OpenTraining& training, std::uint64_t step, CopyTiming timing);
    // Takes the final snapshot, with a marker that tells a later resume that the training has finished.
    void take_last(OpenTraining& training, std::uint64_t step);
    // Lets the training's WeightWatch read the weights between snapshots.
    void show_weights(OpenTraining& training, WeightOccasion occasion) const;

private:
    [[nodiscard]] std::vector<WatchedTensor> watched(const std::vector<ListedPiece>& pieces, int world_size) const;
    void note_changed_shapes(std::vector<ListedPiece>& pieces);

    std::span<const ddlaunch::NamedState> state_;
    int rank_;
    std::map<std::string, Extents> first_shapes_;
    std::set<std::string> weights_;  // The names of the pieces that count as weights.
    bool is_at_end_ = false;
    bool has_warned_of_shape_ = false;
};

}  // namespace ddl::state
