// These functions find out where this rank runs: its host, its rack, and its address on the network that the user has
// chosen.
//
// They read environment variables, which the program may change at any time, so the library's background threads must
// not call them.
#pragma once

#include <string>

namespace ddl::state {

struct Location {
    // The kernel's boot id, which is the same in all containers of a machine. It is empty if unknown.
    std::string host{};
    // The names of the network switches above the host, as Slurm reports them. It is empty if they are unknown.
    std::string rack{};
};

[[nodiscard]] Location own_location();

// Returns the address of the first interface that NCCL_SOCKET_IFNAME selects and that other hosts can reach. If there
// is none, returns the value of --local-addr, or "" if that is not set either.
[[nodiscard]] std::string own_named_address();

}  // namespace ddl::state
