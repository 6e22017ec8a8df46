// Decides which files in a checkpoint directory are the remains of interrupted saves.
//
// This code does no I/O. Nodes may have separate directories, so a shard without a list of shards in the same directory
// is not necessarily a leftover: the list may be on another node.
#pragma once

#include <map>
#include <optional>
#include <set>
#include <string>
#include <vector>

#include "state/format/checkpoint_format.hpp"

namespace ddl::state {

// Maps each checkpoint in a directory to the file names of its shards, or to nullopt if its list of shards is
// unreadable.
using ShardNames = std::map<Stamp, std::optional<std::set<std::string>>>;

// Returns those of `names` that can be deleted. `names` must contain no file that a running process is still writing.
// `newest` is the newest checkpoint on any node, and `files` is the number of checkpoints to keep.
[[nodiscard]] std::vector<std::string> find_leftovers(const std::vector<std::string>& names, const ShardNames& listed,
                                                      const Stamp& newest, std::size_t files);

}  // namespace ddl::state
