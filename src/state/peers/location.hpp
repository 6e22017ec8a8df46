// Where this rank runs: its host, its rack, and its address on the network that the user has named.
//
// The calls read the environment, so the library's own threads must not make them.
#pragma once

#include <string>

namespace ddl::state {

struct Location {
    std::string host{};  // the kernel's boot id, which the containers of a machine share; empty: not known
    std::string rack{};  // the switches above the host; empty: not known
};

[[nodiscard]] Location own_location();

// The address of the first interface that NCCL_SOCKET_IFNAME selects and other hosts can reach, or else --local-addr.
// Empty: neither names one.
[[nodiscard]] std::string own_named_address();

}  // namespace ddl::state
