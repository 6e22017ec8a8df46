// Names the processes that successful workers have left running, such as an upload.
//
// Called by Workers before it stops them. Reads /proc; never signals.
#pragma once

#include <string>
#include <vector>

#include "os/family.hpp"

namespace ddl::run {

// Returns a list such as `"rsync -a out store:" (pid 7)`, or "". It leaves out the children of other members, processes
// that are exiting, and the helpers of Python and PyTorch.
[[nodiscard]] std::string name_left_children(const std::vector<os::Member>& members);

}  // namespace ddl::run
