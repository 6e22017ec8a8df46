// Chooses which rank's table of shards to read next, when searching a snapshot for an element of a sharded tensor.
//
// This class does no I/O, and PieceFinder uses it. It fits regular layouts of ranks (MeshFit) to the shards seen so
// far, and follows the prediction of the best fit. A wrong prediction only costs time, because every rank is tried
// eventually.
#pragma once

#include <cstdint>
#include <optional>
#include <vector>

#include "state/pieces/mesh_fit.hpp"

namespace ddl::state {

class ShardSearch {
public:
    ShardSearch(std::uint64_t world_size, std::uint64_t start);

    // Records that the table of `rank` has been read. `box` is the region of the tensor that the rank has saved, and
    // must outlive this object. It is null if the rank lacks the tensor.
    void on_table(std::uint64_t rank, const Box* box);
    // Returns the unread rank that most likely has `element`, or nullopt if the tables of all ranks have been read.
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
    // For each rank, whether its table has been read.
    std::vector<bool> is_read_;
    // The non-empty shards seen so far. next_rank() sorts them by their distance from the wanted element.
    std::vector<SeenShard> shards_;
    std::optional<std::int64_t> empty_rank_;  // the first rank that was seen to have an empty shard
};

}  // namespace ddl::state
