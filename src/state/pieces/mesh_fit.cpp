#include "state/pieces/mesh_fit.hpp"

#include <algorithm>
#include <cmath>
#include <limits>
#include <tuple>

namespace ddl::state {
namespace {

double boxes_between(double offset, double extent, std::uint64_t place) {
    return std::abs(std::floor((static_cast<double>(place) - offset) / extent));
}

}  // namespace

double distance_in_boxes(const Box& box, const Extents& element) {
    double distance = 0;
    for (std::size_t axis = 0; axis < element.size(); ++axis) {
        distance +=
            boxes_between(static_cast<double>(box.offsets[axis]), static_cast<double>(box.shape[axis]), element[axis]);
    }
    return distance;
}

MeshFit::MeshFit(std::int64_t group_size, std::int64_t inner_size, std::span<const SeenShard> shards)
    : group_size_(group_size), inner_size_(inner_size), origin_(shards.front()) {
    for (std::size_t axis = 0; axis < origin_.box->shape.size(); ++axis) {
        axes_.push_back(fit_axis(axis, shards));
        for (const auto& [rank, box] : shards) {
            error_ +=
                std::abs(static_cast<double>(box->offsets[axis]) - predicted_offset(rank, axis)) / axes_[axis].extent;
        }
    }
}

MeshFit::ByDimension MeshFit::steps_to(std::int64_t rank) const {
    const std::int64_t inner = rank % inner_size_ - origin_.rank % inner_size_;
    const std::int64_t outer = rank % group_size_ / inner_size_ - origin_.rank % group_size_ / inner_size_;
    return {static_cast<double>(inner), static_cast<double>(outer)};
}

// Estimates by least squares how far a shard shifts along `axis` for one step in each mesh dimension. It solves the two
// normal equations by Cramer's rule. kDamping keeps them solvable if the known shards do not determine both shifts.
MeshFit::Axis MeshFit::fit_axis(std::size_t axis, std::span<const SeenShard> shards) const {
    constexpr double kDamping = 1e-6;
    ByDimension squares{kDamping, kDamping};
    ByDimension shifts;
    double mixed = 0;
    std::uint64_t extent = 1;
    for (const auto& [rank, box] : shards) {
        const ByDimension steps = steps_to(rank);
        const double shift = static_cast<double>(box->offsets[axis]) - static_cast<double>(origin_.box->offsets[axis]);
        squares.inner += steps.inner * steps.inner;
        squares.outer += steps.outer * steps.outer;
        mixed += steps.inner * steps.outer;
        shifts.inner += steps.inner * shift;
        shifts.outer += steps.outer * shift;
        extent = std::max(extent, box->shape[axis]);
    }
    const double determinant = std::max(squares.inner * squares.outer - mixed * mixed, kDamping * kDamping);
    return {.move = {(shifts.inner * squares.outer - shifts.outer * mixed) / determinant,
                     (shifts.outer * squares.inner - shifts.inner * mixed) / determinant},
            .extent = static_cast<double>(extent)};
}

double MeshFit::predicted_offset(std::int64_t rank, std::size_t axis) const {
    const ByDimension steps = steps_to(rank);
    const ByDimension& move = axes_[axis].move;
    return static_cast<double>(origin_.box->offsets[axis]) +
           std::round(steps.inner * move.inner + steps.outer * move.outer);
}

std::int64_t MeshFit::closest_rank(const Extents& element, const std::vector<bool>& is_read,
                                   std::int64_t spacing) const {
    std::int64_t best = origin_.rank;
    std::tuple best_cost{std::numeric_limits<double>::infinity(), true, group_size_};
    const std::int64_t first = origin_.rank - origin_.rank % group_size_;
    for (std::int64_t rank = first + (origin_.rank - first) % spacing; rank < first + group_size_; rank += spacing) {
        double distance = 0;
        for (std::size_t axis = 0; axis < axes_.size(); ++axis) {
            distance += boxes_between(predicted_offset(rank, axis), axes_[axis].extent, element[axis]);
        }
        const bool is_refuted = distance == 0 && is_read[static_cast<std::size_t>(rank)];
        if (const std::tuple cost{distance, is_refuted, std::abs(rank - origin_.rank)}; cost < best_cost) {
            best = rank;
            best_cost = cost;
        }
    }
    return best;
}

}  // namespace ddl::state
