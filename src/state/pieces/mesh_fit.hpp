// Predicts which rank has saved a given element of a sharded tensor, from the known shards of a few other ranks.
//
// This class does no I/O, and ShardSearch uses it. It assumes that a group of consecutive ranks forms a two-dimensional
// mesh, and that each step along a mesh dimension shifts the shard's offsets by a constant amount. The other groups of
// ranks are taken to be replicas or other pipeline stages.
#pragma once

#include <cstdint>
#include <span>
#include <vector>

#include "state/format/box.hpp"

namespace ddl::state {

struct SeenShard {
    std::int64_t rank = 0;
    const Box* box = nullptr;  // the region of the tensor that the rank has saved; it is not empty
};

// Returns how far the index `element` is from `box`, or 0 if the box contains it. Along each axis, the distance is
// measured in multiples of the box's length, and the axes are summed.
[[nodiscard]] double distance_in_boxes(const Box& box, const Extents& element);

class MeshFit {
public:
    // Fits a mesh of `group_size` ranks, with `inner_size` ranks along its inner dimension, to the known `shards`. The
    // shift per step in each dimension is estimated by least squares, relative to the first shard.
    MeshFit(std::int64_t group_size, std::int64_t inner_size, std::span<const SeenShard> shards);

    // Returns how far the shards' real offsets are from the predicted ones. It is 0 if the mesh fits them exactly.
    [[nodiscard]] double error() const {
        return error_;
    }
    // Returns the rank whose predicted shard is closest to `element`. The candidates are the ranks in the first shard's
    // group whose distance from that shard's rank is a multiple of `spacing`. If several are predicted to have the
    // element, it prefers a rank whose table has not been read yet.
    [[nodiscard]] std::int64_t closest_rank(const Extents& element, const std::vector<bool>& is_read,
                                            std::int64_t spacing) const;

private:
    struct ByDimension {
        double inner = 0;
        double outer = 0;
    };
    struct Axis {
        ByDimension move;
        double extent = 1;  // the greatest length that any known shard has along this axis
    };

    [[nodiscard]] ByDimension steps_to(std::int64_t rank) const;
    [[nodiscard]] Axis fit_axis(std::size_t axis, std::span<const SeenShard> shards) const;
    [[nodiscard]] double predicted_offset(std::int64_t rank, std::size_t axis) const;

    std::int64_t group_size_;
    std::int64_t inner_size_;
    SeenShard origin_;
    std::vector<Axis> axes_;
    double error_ = 0;
};

}  // namespace ddl::state
