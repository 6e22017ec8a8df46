// Names the processes that successful workers have left running, such as an upload.
//
// Workers calls this before it stops those processes. It only reads /proc and never sends a signal.
#pragma once

#include <string>
#include <vector>

#include "os/family.hpp"

namespace ddl::run {

// Returns a list such as `"rsync -a out store:" (pid 7)`, or "". It leaves out processes whose parent is also in
// `members`, processes that are exiting, and the helpers of Python and PyTorch.
[[nodiscard]] std::string name_left_children(const std::vector<os::Member>& members);

}  // namespace ddl::run
