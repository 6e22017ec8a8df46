// The descriptors that this process has open, among them the sockets of other libraries.
//
// Reads /proc/self/fd; without it the list is empty. A descriptor may be closed by the time the caller uses it, and its
// number used again.
#pragma once

#include <vector>

namespace ddl::worker {

[[nodiscard]] std::vector<int> open_descriptors();

}  // namespace ddl::worker
