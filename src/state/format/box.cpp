#include "state/format/box.hpp"

#include <algorithm>
#include <numeric>
#include <utility>

namespace ddl::state {
namespace {

bool boxes_overlap(const Box& one, const Box& other) {
    for (std::size_t axis = 0; axis < one.shape.size(); ++axis) {
        if (std::max(one.offsets[axis], other.offsets[axis]) >= std::min(one.end(axis), other.end(axis))) {
            return false;
        }
    }
    return true;
}

// Splits `box` along `axis`. Returns the part with the first `count` indices, and shrinks `box` to the remainder.
Box cut_front(Box& box, std::size_t axis, std::uint64_t count) {
    Box front = box;
    front.shape[axis] = count;
    box.offsets[axis] += count;
    box.shape[axis] -= count;
    return front;
}

Extents strides_of(const DenseLayout& layout) {
    Extents strides(layout.order.size());
    std::uint64_t stride = 1;
    for (auto axis = layout.order.rbegin(); axis != layout.order.rend(); ++axis) {
        strides[*axis] = stride;
        stride *= layout.box.shape[*axis];
    }
    return strides;
}

// Describes the copy of a region between two layouts as nested loops. Each iteration handles one run, which is `length`
// elements that are contiguous in both layouts.
struct RunLoops {
    struct Loop {
        std::uint64_t count = 0;
        std::uint64_t from_stride = 0;
        std::uint64_t to_stride = 0;
    };

    std::uint64_t first_from = 0;
    std::uint64_t first_to = 0;
    std::uint64_t length = 1;
    std::vector<Loop> loops;  // the innermost loop comes first

    RunLoops(const Box& region, const DenseLayout& from, const DenseLayout& to) {
        const Extents from_strides = strides_of(from);
        const Extents to_strides = strides_of(to);
        for (auto axis = from.order.rbegin(); axis != from.order.rend(); ++axis) {
            const Loop loop{region.shape[*axis], from_strides[*axis], to_strides[*axis]};
            first_from += (region.offsets[*axis] - from.box.offsets[*axis]) * loop.from_stride;
            first_to += (region.offsets[*axis] - to.box.offsets[*axis]) * loop.to_stride;
            if (loop.from_stride == length && loop.to_stride == length) {
                length *= loop.count;
            } else if (loop.count != 1) {
                loops.push_back(loop);
            }
        }
    }

    void run(std::size_t depth, std::uint64_t from, std::uint64_t to, const RunVisitor& visit) const {
        if (depth == 0) {
            visit(from, to, length);
            return;
        }
        const Loop& loop = loops[depth - 1];
        for (std::uint64_t index = 0; index < loop.count; ++index) {
            run(depth - 1, from + index * loop.from_stride, to + index * loop.to_stride, visit);
        }
    }
};

}  // namespace

std::uint64_t Box::elements() const {
    return std::accumulate(shape.begin(), shape.end(), std::uint64_t{1}, std::multiplies<>());
}

Box whole_box(const Extents& shape) {
    return {Extents(shape.size()), shape};
}

Extents row_major(std::size_t dimensions) {
    Extents order(dimensions);
    std::iota(order.begin(), order.end(), 0);
    return order;
}

std::vector<Box> take_overlap(std::vector<Box>& missing, const Box& offered) {
    std::vector<Box> taken;
    for (Box& box : std::exchange(missing, {})) {
        if (!boxes_overlap(box, offered)) {
            missing.push_back(std::move(box));
            continue;
        }
        for (std::size_t axis = 0; axis < box.shape.size(); ++axis) {
            if (box.offsets[axis] < offered.offsets[axis]) {
                missing.push_back(cut_front(box, axis, offered.offsets[axis] - box.offsets[axis]));
            }
            if (box.end(axis) > offered.end(axis)) {
                Box inside = cut_front(box, axis, offered.end(axis) - box.offsets[axis]);
                missing.push_back(std::exchange(box, std::move(inside)));
            }
        }
        taken.push_back(std::move(box));
    }
    return taken;
}

std::vector<Box> split_into_slabs(const Box& box, const Extents& order, std::uint64_t max_elements) {
    if (box.elements() == 0) {
        return {};
    }
    std::vector<Box> slabs{box};
    for (const std::uint64_t axis : order) {
        for (Box& rest : std::exchange(slabs, {})) {
            const std::uint64_t layer_elements = rest.elements() / rest.shape[axis];
            const std::uint64_t layers = std::max<std::uint64_t>(max_elements / layer_elements, 1);
            while (rest.shape[axis] > 0) {
                slabs.push_back(cut_front(rest, axis, std::min(layers, rest.shape[axis])));
            }
        }
    }
    return slabs;
}

void for_each_run(const Box& region, const DenseLayout& from, const DenseLayout& to, const RunVisitor& visit) {
    if (region.elements() > 0) {
        const RunLoops runs(region, from, to);
        runs.run(runs.loops.size(), runs.first_from, runs.first_to, visit);
    }
}

std::uint64_t run_length(const Box& region, const DenseLayout& from, const DenseLayout& to) {
    return RunLoops(region, from, to).length;
}

}  // namespace ddl::state
