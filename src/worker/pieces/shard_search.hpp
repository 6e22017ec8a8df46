// Chooses which rank's table to read next in the search for an element of one tensor.
//
// Pure, and used by PieceFinder. On a mesh, ranks that are equally far apart have boxes that are equally far apart, so
// the search extrapolates from the boxes that it has seen. That only orders the search: it names every rank in the end.
#pragma once

#include <cstdint>
#include <optional>
#include <vector>

#include "worker/pieces/box.hpp"

namespace ddl::worker {

class ShardSearch {
public:
    ShardSearch(std::uint64_t world_size, std::uint64_t start);

    // Records what a rank's table says. `box` is null if it lacks the tensor, and otherwise outlives this object.
    void on_table(std::uint64_t rank, const Box* box);
    // Returns nullopt when all tables are read.
    [[nodiscard]] std::optional<std::uint64_t> next_rank(const Extents& element);

private:
    using Rank = std::optional<std::uint64_t>;
    struct SeenShard {
        std::int64_t rank = 0;
        const Box* box = nullptr;
        double distance = 0;  // from the element
    };

    [[nodiscard]] Rank if_unread(std::int64_t rank) const;
    [[nodiscard]] Rank unread_around(std::int64_t rank, std::int64_t distance) const;
    [[nodiscard]] std::vector<std::int64_t> mesh_strides() const;
    [[nodiscard]] Rank extrapolate(const Extents& element) const;
    [[nodiscard]] Rank neighbour_of(std::int64_t rank) const;
    [[nodiscard]] Rank look_for_any_shard() const;

    std::int64_t start_;
    std::vector<bool> is_read_;               // by rank
    std::vector<SeenShard> shards_;           // those with elements; next_rank() puts the closest first
    std::optional<std::int64_t> empty_rank_;  // the first rank that was seen to have an empty shard
};

}  // namespace ddl::worker
