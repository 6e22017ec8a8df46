// Chooses which rank's table to read next in the search for an element of one tensor.
//
// Pure, and used by PieceFinder. It asks the meshes that best explain the boxes seen so far. That only orders
// the search: it names every rank in the end.
#pragma once

#include <cstdint>
#include <optional>
#include <vector>

#include "state/pieces/mesh_fit.hpp"

namespace ddl::state {

class ShardSearch {
public:
    ShardSearch(std::uint64_t world_size, std::uint64_t start);

    // Records what a rank's table says. `box` is null if it lacks the tensor, and otherwise outlives this object.
    void on_table(std::uint64_t rank, const Box* box);
    // Returns nullopt when all tables are read.
    [[nodiscard]] std::optional<std::uint64_t> next_rank(const Extents& element);

private:
    using Rank = std::optional<std::uint64_t>;

    [[nodiscard]] Rank if_unread(std::int64_t rank) const;
    [[nodiscard]] Rank unread_around(std::int64_t rank, std::int64_t distance) const;
    [[nodiscard]] std::vector<std::int64_t> mesh_sizes() const;
    [[nodiscard]] Rank extrapolate(const Extents& element) const;
    [[nodiscard]] Rank nearest_unread(std::int64_t rank) const;
    [[nodiscard]] Rank look_for_any_shard() const;

    std::int64_t start_;
    std::size_t tables_read_ = 0;
    std::vector<bool> is_read_;               // by rank
    std::vector<SeenShard> shards_;           // those with elements; next_rank() puts the closest first
    std::optional<std::int64_t> empty_rank_;  // the first rank that was seen to have an empty shard
};

}  // namespace ddl::state
