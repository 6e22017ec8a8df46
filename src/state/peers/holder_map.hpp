// Which nodes have the parts of the snapshot that a round resumes from.
//
// Pure. Rank 0 makes the map and puts it into the store. A rank reads it when it first needs a part that it has not
// fetched whole. A node is known by its first rank, and the map's size grows with the number of nodes.
#pragma once

#include <cstdint>
#include <vector>

#include "state/peers/contact.hpp"

namespace ddl::state {

struct HolderMap {
    // These nodes all have the parts from `first` up to `end`.
    struct Range {
        std::uint64_t first = 0;
        std::uint64_t end = 0;
        bool is_on_disk = false;
        std::vector<std::uint64_t> nodes{};
    };
    struct Node {
        std::uint64_t rank = 0;
        Contact contact{};
    };
    struct Copy {
        Node node;
        bool is_on_disk = false;
    };

    std::vector<Range> ranges{};
    std::vector<Node> nodes{};

    // Returns the copies of a part in the order in which a rank of `own_node` tries them: memory before disks, and its
    // own node before others. `spread` makes different readers begin with different nodes.
    [[nodiscard]] std::vector<Copy> copies_of(std::uint64_t part, std::uint64_t own_node, std::uint64_t spread) const;
};

}  // namespace ddl::state
