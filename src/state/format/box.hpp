// Arithmetic on rectangular regions of a tensor, and on the places of their elements in memory.
//
// Pure. All numbers count elements. The boxes of one call have the same number of axes, and lie in one tensor whose
// size fits 64 bits. A box without axes is a scalar, and has one element.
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
// An order lists the axes as they lie in memory, the outermost first.
[[nodiscard]] Extents row_major(std::size_t dimensions);

// Removes the elements of `offered` from the disjoint boxes `missing`, and returns them as disjoint boxes.
[[nodiscard]] std::vector<Box> take_overlap(std::vector<Box>& missing, const Box& offered);

// Cuts a box into slabs of at most `max_elements`, which follow each other in the memory of a box with that order.
[[nodiscard]] std::vector<Box> split_into_slabs(const Box& box, const Extents& order, std::uint64_t max_elements);

// The memory that holds exactly the elements of a box.
struct DenseLayout {
    const Box& box;
    const Extents& order;
};

// A run is a stretch of elements that is contiguous in two layouts. `from` and `to` are its places in them.
using RunVisitor = std::function<void(std::uint64_t from, std::uint64_t to, std::uint64_t count)>;
// Visits the runs of `region`, which lies inside both boxes, in ascending order of `from`.
void for_each_run(const Box& region, const DenseLayout& from, const DenseLayout& to, const RunVisitor& visit);
// Returns the number of elements that each of those runs has.
[[nodiscard]] std::uint64_t run_length(const Box& region, const DenseLayout& from, const DenseLayout& to);

}  // namespace ddl::state
