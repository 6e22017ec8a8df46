#include "state/peers/holder_map.hpp"

#include <algorithm>
#include <set>

namespace ddl::state {

std::vector<HolderMap::Copy> HolderMap::copies_of(std::uint64_t part, std::uint64_t own_node,
                                                  std::uint64_t spread) const {
    // At most this many other nodes' disks are tried, because further nodes most likely see the same shared file.
    constexpr std::size_t kMaxOtherDisks = 3;
    std::vector<Copy> copies;
    for (const bool is_on_disk : {false, true}) {
        std::set<std::uint64_t> holders;
        for (const Range& range : ranges) {
            if (range.is_on_disk == is_on_disk && range.first <= part && part < range.end) {
                holders.insert(range.nodes.begin(), range.nodes.end());
            }
        }
        std::vector<const Node*> others;
        for (const Node& node : nodes) {
            if (holders.contains(node.rank) && node.rank == own_node) {
                copies.push_back({node, is_on_disk});
            } else if (holders.contains(node.rank)) {
                others.push_back(&node);
            }
        }
        const std::size_t count = is_on_disk ? std::min(others.size(), kMaxOtherDisks) : others.size();
        for (std::size_t index = 0; index < count; ++index) {
            copies.push_back({*others[(spread + index) % others.size()], is_on_disk});
        }
    }
    return copies;
}

}  // namespace ddl::state
