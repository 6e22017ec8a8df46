// Where the other ranks reach a rank's RankListener (transfer.hpp).
//
// Pure. The ranks exchange their contacts through the store when they agree on a load.
#pragma once

#include <cstdint>
#include <string>

namespace ddl::state {

struct Contact {
    std::uint64_t secret = 0;       // random, and known only through the store
    std::uint64_t socket_name = 0;  // random, and visible to its host
    std::uint64_t port = 0;
    std::string address;          // on the route to the store; empty: the store's host
    std::string named_address{};  // on the network that the user has named, which is tried first; empty: none
};

}  // namespace ddl::state
