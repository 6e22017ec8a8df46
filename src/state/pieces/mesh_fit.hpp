// Predicts which rank has an element of a tensor, from the shards that some ranks were seen to have.
//
// Pure, and used by ShardSearch. It assumes that a group of consecutive ranks forms a mesh of two dimensions, and that
// each step along a dimension moves the box by the same amount. Other groups are replicas, or stages of a pipeline.
#pragma once

#include <cstdint>
#include <span>
#include <vector>

#include "state/format/box.hpp"

namespace ddl::state {

struct SeenShard {
    std::int64_t rank = 0;
    const Box* box = nullptr;  // has elements
};

// Returns the distance to the element in lengths of the box, summed over the axes; 0 if the box contains it.
[[nodiscard]] double distance_in_boxes(const Box& box, const Extents& element);

class MeshFit {
public:
    // The mesh has `group_size` ranks, and `inner_size` of them along its inner dimension. The moves are fitted by
    // least squares, relative to the first shard.
    MeshFit(std::int64_t group_size, std::int64_t inner_size, std::span<const SeenShard> shards);

    // Is 0 if this mesh explains the shards.
    [[nodiscard]] double error() const {
        return error_;
    }
    // Returns the rank of the first shard's group whose box should be closest. If several should have the element, it
    // prefers one whose table has not been read. It considers only every `spacing`th rank from the first shard's.
    [[nodiscard]] std::int64_t closest_rank(const Extents& element, const std::vector<bool>& is_read,
                                            std::int64_t spacing) const;

private:
    struct ByDimension {
        double inner = 0;
        double outer = 0;
    };
    struct Axis {
        ByDimension move;
        double extent = 1;  // the greatest of all shards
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
