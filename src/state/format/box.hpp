// Arithmetic on boxes, which are rectangular regions of a tensor, and on the positions of their elements in memory.
//
// This code does no I/O. All numbers count elements, not bytes. The boxes that are passed to one call must have the
// same number of axes, and lie in one tensor whose size fits in 64 bits. A box without axes is a scalar, and has one
// element.
#pragma once

#include <cstdint>
#include <functional>
#include <vector>

namespace ddl::state {

using Extents = std::vector<std::uint64_t>;

struct Box {
    Extents offsets;
    Extents shape;

    [[nodiscard]] std::uint64_t end(std::size_t axis) const {
        return offsets[axis] + shape[axis];
    }
    [[nodiscard]] std::uint64_t elements() const;
    friend bool operator==(const Box&, const Box&) = default;
};

[[nodiscard]] Box whole_box(const Extents& shape);
// Returns the axis order of a row-major tensor: 0, 1, 2 and so on. An axis order lists the outermost axis in memory
// first.
[[nodiscard]] Extents row_major(std::size_t dimensions);

// Subtracts the box `offered` from the disjoint boxes in `missing`. Returns the removed regions as disjoint boxes.
[[nodiscard]] std::vector<Box> take_overlap(std::vector<Box>& missing, const Box& offered);

// Splits `box` into smaller boxes (slabs) of at most `max_elements` each. If `box` is stored densely with the axis
// order `order`, each slab is contiguous in that memory, and the slabs are returned in memory order.
[[nodiscard]] std::vector<Box> split_into_slabs(const Box& box, const Extents& order, std::uint64_t max_elements);

// Describes memory that holds the elements of `box` without gaps, with its axes in the order `order`.
struct DenseLayout {
    const Box& box;
    const Extents& order;
};

// A run is a sequence of elements that is contiguous in both the source and the target layout, so one copy can move it.
// The visitor gets the run's element offsets in the source (`from`) and the target (`to`), and its length.
using RunVisitor = std::function<void(std::uint64_t from, std::uint64_t to, std::uint64_t count)>;
// Visits the runs of `region`, which lies inside both boxes, in ascending order of `from`.
void for_each_run(const Box& region, const DenseLayout& from, const DenseLayout& to, const RunVisitor& visit);
// Returns the number of elements in each run that for_each_run() visits for the same arguments.
[[nodiscard]] std::uint64_t run_length(const Box& region, const DenseLayout& from, const DenseLayout& to);

}  // namespace ddl::state
