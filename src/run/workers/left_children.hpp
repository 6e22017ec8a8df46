// Names the processes that successful workers have left running, such as an upload.
//
// Called by Workers before it stops them. Reads /proc; never signals.
#pragma once

#include <string>
#include <vector>

#include "os/family.hpp"

namespace ddl::run {

// `"rsync -a out store:" (pid 7)` for each member whose parent is none, except helpers that only serve a worker.
[[nodiscard]] std::string name_left_children(const std::vector<os::Member>& members);

}  // namespace ddl::run
