#include "state/checkpoints/leftovers.hpp"

#include <algorithm>
#include <iterator>

namespace ddl::state {

std::vector<std::string> find_leftovers(const std::vector<std::string>& names, const ShardNames& listed,
                                        const Stamp& newest, std::size_t files) {
    // The checkpoints whose list of shards may be on another node. Their shards must be kept.
    std::set<Stamp> listed_elsewhere;
    for (const std::string& name : names) {
        if (const auto stamp = stamp_in_name(name); stamp && *stamp <= newest && !name.ends_with(kUnfinished)) {
            listed_elsewhere.insert(*stamp);
        }
    }
    while (listed_elsewhere.size() > files) {
        listed_elsewhere.erase(listed_elsewhere.begin());
    }
    const auto is_leftover = [&](const std::string& name) {
        const auto stamp = stamp_in_name(name);
        if (!stamp || name.ends_with(kUnfinished) || !is_shard_name(name)) {
            return stamp && name.ends_with(kUnfinished);
        }
        const auto list = listed.find(*stamp);
        return list == listed.end() ? !listed_elsewhere.contains(*stamp)
                                    : list->second && !list->second->contains(name);
    };
    std::vector<std::string> leftovers;
    std::copy_if(names.begin(), names.end(), std::back_inserter(leftovers), is_leftover);
    return leftovers;
}

}  // namespace ddl::state
