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

// A spare has no rank. As a holder of parts, it has a number from this one on.
inline constexpr std::uint64_t kFirstSpare = std::uint64_t{1} << 32U;

[[nodiscard]] inline std::string holder_name(std::uint64_t rank) {
    return rank < kFirstSpare ? "rank " + std::to_string(rank) : "a spare";
}

}  // namespace ddl::state
