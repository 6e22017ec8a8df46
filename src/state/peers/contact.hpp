// A Contact holds the addresses at which the other ranks can reach a rank's RankListener (transfer.hpp).
//
// It is plain data. The ranks exchange their contacts through the store when they agree on what to load.
#pragma once

#include <cstdint>
#include <string>

namespace ddl::state {

struct Contact {
    // A random number that a client must present. Other ranks can learn it only through the store.
    std::uint64_t secret = 0;
    // A random number that names the listener's Unix socket. Any process on the same host can see it.
    std::uint64_t socket_name = 0;
    std::uint64_t port = 0;
    // The rank's address on its route to the store. If it is empty, the rank runs on the store's host.
    std::string address;
    // The rank's address on the network that the user has chosen, or empty. Clients try this address first.
    std::string named_address{};
};

// A spare node has no rank. Where a rank number identifies the holder of a part, spares are numbered from this value
// up.
inline constexpr std::uint64_t kFirstSpare = std::uint64_t{1} << 32U;

[[nodiscard]] inline std::string holder_name(std::uint64_t rank) {
    return rank < kFirstSpare ? "rank " + std::to_string(rank) : "a spare";
}

}  // namespace ddl::state
