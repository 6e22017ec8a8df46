// A HolderMap lists which nodes have which parts of the snapshot that a round resumes from.
//
// It is plain data. Rank 0 builds the map and puts it into the store. Another rank reads the map when it first needs a
// part that it has not fetched whole. A node is identified by its first rank. The map's size grows with the number of
// nodes.
#pragma once

#include <cstdint>
#include <vector>

#include "state/peers/contact.hpp"

namespace ddl::state {

struct HolderMap {
    // Each node in `nodes` has all parts with the indexes from `first` up to, but excluding, `end`.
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
