#include "worker/pieces/shard_search.hpp"

#include <algorithm>
#include <bit>
#include <cmath>
#include <span>
#include <utility>

namespace ddl::worker {
namespace {

constexpr std::size_t kShardsToLearnFrom = 16;

using BoxShift = std::vector<double>;  // by axis

// Going on by so many ranks has moved the box by that shift.
struct MeshStep {
    std::int64_t ranks = 0;
    BoxShift shift;
};

// Returns how many boxes of this size lie between the element and the box, once that is shifted `times` times.
double distance_to_element(const Extents& element, const Box& box, const BoxShift& shift = {}, double times = 0) {
    double distance = 0;
    for (std::size_t axis = 0; axis < element.size(); ++axis) {
        const double first = static_cast<double>(box.offsets[axis]) + (shift.empty() ? 0 : times * shift[axis]);
        const double place = static_cast<double>(element[axis]) - first;
        distance += std::abs(std::floor(place / static_cast<double>(box.shape[axis])));
    }
    return distance;
}

BoxShift shift_between(const Box& from, const Box& to) {
    BoxShift shift;
    for (std::size_t axis = 0; axis < from.offsets.size(); ++axis) {
        shift.push_back(static_cast<double>(to.offsets[axis]) - static_cast<double>(from.offsets[axis]));
    }
    return shift;
}

}  // namespace

ShardSearch::ShardSearch(std::uint64_t world_size, std::uint64_t start)
    : start_(static_cast<std::int64_t>(start)), is_read_(world_size) {
}

void ShardSearch::on_table(std::uint64_t rank, const Box* box) {
    is_read_[rank] = true;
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
    for (SeenShard& shard : shards_) {
        shard.distance = distance_to_element(element, *shard.box);
    }
    std::ranges::stable_sort(shards_, {}, &SeenShard::distance);
    const Rank likely = extrapolate(element);
    return likely ? likely : neighbour_of(shards_.front().rank);
}

ShardSearch::Rank ShardSearch::if_unread(std::int64_t rank) const {
    const auto index = static_cast<std::uint64_t>(rank);
    return index < is_read_.size() && !is_read_[index] ? Rank(index) : std::nullopt;
}

ShardSearch::Rank ShardSearch::unread_around(std::int64_t rank, std::int64_t distance) const {
    const Rank above = if_unread(rank + distance);
    return above ? above : if_unread(rank - distance);
}

// Neighbours on a mesh are a divisor of the world size apart.
std::vector<std::int64_t> ShardSearch::mesh_strides() const {
    std::vector<std::int64_t> strides;
    for (std::int64_t stride = 1; stride <= std::ssize(is_read_); ++stride) {
        if (std::ssize(is_read_) % stride == 0) {
            strides.push_back(stride);
        }
    }
    return strides;
}

// Repeats a step between two known shards, starting from the closest shard, and takes the result that comes closest.
ShardSearch::Rank ShardSearch::extrapolate(const Extents& element) const {
    const SeenShard& closest = shards_.front();
    const auto known = std::span(shards_).first(std::min(shards_.size(), kShardsToLearnFrom));
    std::vector<MeshStep> steps;
    for (const SeenShard& from : known) {
        for (const SeenShard& to : known) {
            if (from.rank < to.rank) {
                steps.push_back({to.rank - from.rank, shift_between(*from.box, *to.box)});
            }
        }
    }
    for (std::size_t axis = 0; known.size() == 1 && axis < element.size(); ++axis) {
        steps.push_back({1, BoxShift(element.size())});  // most often the next rank has the next box
        steps.back().shift[axis] = static_cast<double>(closest.box->shape[axis]);
    }
    Rank best;
    std::pair<double, std::int64_t> best_cost{closest.distance, 0};
    for (const MeshStep& step : steps) {
        for (std::size_t axis = 0; axis < element.size(); ++axis) {
            const double centre = static_cast<double>(closest.box->offsets[axis] + closest.box->end(axis) - 1) / 2;
            const double gap = static_cast<double>(element[axis]) - centre;
            const double times = step.shift[axis] == 0 ? 0 : std::round(gap / step.shift[axis]);
            if (std::abs(times) >= static_cast<double>(is_read_.size())) {
                continue;
            }
            const Rank rank = if_unread(closest.rank + static_cast<std::int64_t>(times) * step.ranks);
            const std::pair cost{distance_to_element(element, *closest.box, step.shift, times), step.ranks};
            if (rank && cost < best_cost) {
                best = rank;
                best_cost = cost;
            }
        }
    }
    return best;
}

ShardSearch::Rank ShardSearch::neighbour_of(std::int64_t rank) const {
    for (const std::int64_t stride : mesh_strides()) {
        if (const Rank found = unread_around(rank, stride)) {
            return found;
        }
    }
    for (std::int64_t distance = 1; distance < std::ssize(is_read_); ++distance) {
        if (const Rank found = unread_around(rank, distance)) {
            return found;
        }
    }
    return std::nullopt;
}

// The empty shards of a group of ranks are its last ones, so its first rank has elements. A tensor that is absent
// belongs to another stage of a pipeline, which ever finer samples of the ranks find.
ShardSearch::Rank ShardSearch::look_for_any_shard() const {
    if (empty_rank_) {
        const std::vector<std::int64_t> sizes = mesh_strides();
        for (auto size = sizes.rbegin(); size != sizes.rend(); ++size) {
            if (const Rank first = if_unread(*empty_rank_ - *empty_rank_ % *size)) {
                return first;
            }
        }
    }
    if (const Rank adjacent = unread_around(start_, 1)) {
        return adjacent;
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

}  // namespace ddl::worker
