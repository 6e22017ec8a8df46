// Finds the process that listens on a TCP port, for the error text of a bind() that has failed.
//
// It searches /proc/<pid>/fd, so it finds only this user's processes, unless the user is root. The search takes
// milliseconds, and is therefore made only after a failure. It never signals or changes anything.
#pragma once

#include <cstdint>
#include <string>

namespace ddl::net {

// "pid 1234 (python3 train.py)", "a process of user 1001", or empty when nobody listens there any more.
[[nodiscard]] std::string port_owner(std::uint16_t port);

}  // namespace ddl::net
