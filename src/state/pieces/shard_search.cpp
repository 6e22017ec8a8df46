#include "state/pieces/shard_search.hpp"

#include <algorithm>
#include <bit>
#include <numeric>
#include <span>

namespace ddl::state {
namespace {

constexpr std::size_t kShardsToLearnFrom = 16;
// Beyond this many known shards, the search stops fitting meshes and reads neighbouring ranks. By then it either needs
// most shards anyway, or the shards follow no regular mesh.
constexpr std::size_t kMaxShardsToExtrapolate = 256;

}  // namespace

ShardSearch::ShardSearch(std::uint64_t world_size, std::uint64_t start)
    : start_(static_cast<std::int64_t>(start)), is_read_(world_size) {
}

void ShardSearch::on_table(std::uint64_t rank, const Box* box) {
    is_read_[rank] = true;
    ++tables_read_;
    if (box != nullptr && box->elements() > 0) {
        shards_.push_back({static_cast<std::int64_t>(rank), box});
    } else if (box != nullptr && !empty_rank_) {
        empty_rank_ = rank;
    }
}

ShardSearch::Rank ShardSearch::next_rank(const Extents& element) {
    if (shards_.empty()) {
        return look_for_any_shard();
    }
    if (shards_.size() == 1 || shards_.size() > kMaxShardsToExtrapolate) {
        return nearest_unread(shards_.front().rank);
    }
    std::ranges::stable_sort(shards_, {},
                             [&element](const SeenShard& shard) { return distance_in_boxes(*shard.box, element); });
    const Rank likely = extrapolate(element);
    return likely ? likely : nearest_unread(shards_.front().rank);
}

ShardSearch::Rank ShardSearch::if_unread(std::int64_t rank) const {
    const auto index = static_cast<std::uint64_t>(rank);
    return index < is_read_.size() && !is_read_[index] ? Rank(index) : std::nullopt;
}

ShardSearch::Rank ShardSearch::unread_around(std::int64_t rank, std::int64_t distance) const {
    const Rank above = if_unread(rank + distance);
    return above ? above : if_unread(rank - distance);
}

// Returns the divisors of the world size in ascending order.
std::vector<std::int64_t> ShardSearch::mesh_sizes() const {
    std::vector<std::int64_t> sizes;
    for (std::int64_t size = 1; size <= std::ssize(is_read_); ++size) {
        if (std::ssize(is_read_) % size == 0) {
            sizes.push_back(size);
        }
    }
    return sizes;
}

// Fits every possible mesh of ranks to the closest known shards, and returns the first unread rank that a mesh predicts
// for `element`. The meshes are tried from the best fit to the worst, and the simpler mesh first in a tie.
ShardSearch::Rank ShardSearch::extrapolate(const Extents& element) const {
    const auto closest = std::span(shards_).first(std::min(shards_.size(), kShardsToLearnFrom));
    const std::vector<std::int64_t> sizes = mesh_sizes();
    std::vector<MeshFit> meshes;
    for (const std::int64_t inner_size : sizes) {
        for (auto group_size = sizes.rbegin(); *group_size > inner_size; ++group_size) {
            if (*group_size % inner_size == 0) {
                meshes.emplace_back(*group_size, inner_size, closest);
            }
        }
    }
    std::ranges::stable_sort(meshes, {}, &MeshFit::error);
    // The greatest common divisor of the distances between the ranks that are known to have the tensor. With tensor
    // parallelism, a tensor may exist only on every 2nd, 4th or 8th rank.
    std::int64_t spacing = 0;
    for (const SeenShard& shard : shards_) {
        spacing = std::gcd(spacing, shard.rank - shards_.front().rank);
    }
    for (const MeshFit& mesh : meshes) {
        if (const Rank rank = if_unread(mesh.closest_rank(element, is_read_, spacing))) {
            return rank;
        }
    }
    return std::nullopt;
}

ShardSearch::Rank ShardSearch::nearest_unread(std::int64_t rank) const {
    for (std::int64_t distance = 1; distance < std::ssize(is_read_); ++distance) {
        if (const Rank found = unread_around(rank, distance)) {
            return found;
        }
    }
    return std::nullopt;
}

// Chooses the next rank while no non-empty shard is known yet. An uneven split leaves the last ranks of a group empty,
// so after an empty shard it tries the first rank of each group that could contain that rank. Otherwise it alternates
// between two guesses. The tensor may belong to another tensor-parallel rank, so it tries the nearest ranks. Or the
// tensor may belong to another pipeline stage, so it probes distant ranks, at a spacing that halves with each pass.
ShardSearch::Rank ShardSearch::look_for_any_shard() const {
    if (empty_rank_) {
        const std::vector<std::int64_t> sizes = mesh_sizes();
        for (auto size = sizes.rbegin(); size != sizes.rend(); ++size) {
            if (const Rank first = if_unread(*empty_rank_ - *empty_rank_ % *size)) {
                return first;
            }
        }
    }
    if (const Rank adjacent = unread_around(start_, 1)) {
        return adjacent;
    }
    if (tables_read_ % 2 == 0) {
        return nearest_unread(start_);
    }
    for (auto spacing = static_cast<std::int64_t>(std::bit_floor(is_read_.size())); spacing > 0; spacing /= 2) {
        for (std::int64_t distance = 0; distance < std::ssize(is_read_); distance += spacing) {
            if (const Rank found = unread_around(start_, distance)) {
                return found;
            }
        }
    }
    return std::nullopt;
}

}  // namespace ddl::state
