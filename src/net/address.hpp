// Numeric addresses: text of a socket address, and the allow-list of the worker store.
//
// Pure but for inet_pton and inet_ntop. Used by the store server and by everything that names a peer. Never resolves
// a name.
#pragma once

#include <sys/socket.h>

#include <array>
#include <cstdint>
#include <map>
#include <optional>
#include <set>
#include <string>
#include <string_view>
#include <vector>

#include "base/result.hpp"

namespace ddl::net {

// Plain text of an address, without port: "10.0.0.1", "fd00::1" (v4-mapped forms normalised, scope dropped).
[[nodiscard]] std::string numeric_address(const sockaddr_storage& address);

// The socket address of a numeric address (a scope "%eth0" is understood); nullopt if it isn't one.
[[nodiscard]] std::optional<sockaddr_storage> socket_address(const std::string& numeric, std::uint16_t port);
[[nodiscard]] socklen_t size_of(const sockaddr_storage& address);

// At most `most` entries for each family that hold all these numeric addresses: the addresses themselves if they are so
// few, else networks of one size, the smallest that will do.
[[nodiscard]] std::vector<std::string> covering_networks(const std::vector<std::string>& addresses, std::size_t most);

// A set of addresses and CIDR networks of both families.
class AddressSet {
public:
    // Error names the entry that is neither an address nor a network.
    [[nodiscard]] static Result<AddressSet> parse(const std::vector<std::string>& networks);

    [[nodiscard]] bool contains(const std::string& address) const;

private:
    struct Network {
        std::array<std::uint8_t, 16> bits{};  // IPv4 as v4-mapped
        int prefix = 128;
    };
    [[nodiscard]] static std::optional<Network> parse_network(std::string_view text);

    std::map<int, std::set<std::array<std::uint8_t, 16>>> networks_;  // by the length of their prefix
};

}  // namespace ddl::net
