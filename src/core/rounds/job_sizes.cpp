#include "core/rounds/job_sizes.hpp"

#include <algorithm>

#include "base/concat.hpp"
#include "base/plural.hpp"

namespace ddl::core {

bool JobSizes::contains(int nodes) const {
    return nodes >= min && nodes <= max && nodes % multiple == 0;
}

int JobSizes::largest_with(int nodes) const {
    return nodes < min ? 0 : std::min(nodes - nodes % multiple, max);
}

JobSizes job_sizes(int min_nodes, int max_nodes, int multiple, const SnapshotNeeds& needs) {
    // The value may come from a network message, so guard against a division by zero.
    multiple = std::max(multiple, 1);
    JobSizes sizes{(min_nodes + multiple - 1) / multiple * multiple, max_nodes - max_nodes % multiple, multiple};
    if (needs.lacks_parts() && needs.nodes <= sizes.max) {
        sizes.min = std::max(sizes.min, (needs.nodes + multiple - 1) / multiple * multiple);
        sizes.why_kept = "the job needs more nodes, because " + needs.cause;
    } else if (sizes.contains(needs.nodes)) {
        sizes.min = sizes.max = needs.nodes;
        sizes.why_kept = concat({"the job keeps its size of ", counted_text(needs.nodes, "node"),
                                 " and cannot shrink or grow, because its snapshot loads only at world size ",
                                 std::to_string(needs.world_size), " (", needs.cause, ")"});
    }
    return sizes;
}

}  // namespace ddl::core
