// Decides which files in a checkpoint directory are the remains of interrupted saves.
//
// Pure. A directory need not be shared: shards whose list is not beside them may be named by one on another node.
#pragma once

#include <map>
#include <optional>
#include <set>
#include <string>
#include <vector>

#include "state/format/checkpoint_format.hpp"

namespace ddl::state {

// The checkpoints in a directory, each with the names of its shards; nullopt: it cannot be read.
using ShardNames = std::map<Stamp, std::optional<std::set<std::string>>>;

// `names`: files that no living writer has begun. `newest`: no node has a later checkpoint. `files`: how many stay.
[[nodiscard]] std::vector<std::string> find_leftovers(const std::vector<std::string>& names, const ShardNames& listed,
                                                      const Stamp& newest, std::size_t files);

}  // namespace ddl::state
