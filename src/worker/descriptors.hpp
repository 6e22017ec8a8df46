// Lists the file descriptors that this process has open, including the sockets of other libraries.
//
// The list comes from /proc/self/fd, and is empty if that cannot be read. By the time the caller uses a descriptor, it
// may have been closed and its number reused.
#pragma once

#include <vector>

namespace ddl::worker {

[[nodiscard]] std::vector<int> open_descriptors();

}  // namespace ddl::worker
