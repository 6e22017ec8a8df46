// Asks the kernel for the TCP sockets of this network namespace. It uses sock_diag(7), which needs no privilege.
//
// The callers find the user of a store's client, the holder of a port, and the traffic of workers. No call blocks. A
// query for one connection takes microseconds, and any other query scans the kernel's whole table. gVisor and some
// containers lack sock_diag. There, only listening sockets are found, because /proc/net/tcp is too slow to be read for
// every client, and counts no bytes.
#pragma once

#include <sys/socket.h>
#include <sys/types.h>

#include <cstdint>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "base/time.hpp"
#include "os/fd.hpp"

namespace ddl::os {

struct TcpQuery {
    enum class State : std::uint8_t { kListening, kEstablished, kNotListening };
    // The ports within these addresses are ignored.
    struct Connection {
        sockaddr_storage local;
        sockaddr_storage remote;
    };

    State state = State::kListening;
    // A port of 0 stands for any port.
    std::uint16_t local_port = 0;
    std::uint16_t remote_port = 0;
    // If this is set, the kernel looks up the one socket with these addresses and ports. It misses a socket that is
    // bound to an interface, or whose target address was translated by NAT.
    std::optional<Connection> connection{};
};

// What a connection has carried. Only segments with data count.
struct TcpCounters {
    std::int64_t bytes = 0;  // The sum of the bytes sent and received.
    std::uint32_t sent_segments = 0;
    std::uint32_t received_segments = 0;
    Duration silent_for{};
};

struct TcpSocket {
    sockaddr_storage local_address{};  // It has no port, and may be empty for a listening socket.
    std::uint16_t local_port = 0;
    std::uint16_t remote_port = 0;
    uid_t uid = 0;
    std::uint64_t inode = 0;  // It is 0 if no process has the socket open, and `uid` then means nothing.
    TcpCounters carried{};    // Only a query for kEstablished fills it in.

    // Returns what a descriptor of this socket leads to in /proc, such as "socket:[4711]".
    [[nodiscard]] std::string name() const {
        return "socket:[" + std::to_string(inode) + "]";
    }
};

// Returns the sockets that match `query`, those of IPv6 first. Opening a netlink socket costs more than the lookup of
// a connection, so a caller may keep it between such lookups in `kept`. The function opens it if necessary.
[[nodiscard]] std::vector<TcpSocket> find_tcp_sockets(const TcpQuery& query, Fd* kept = nullptr);

// Returns the listening sockets in the text of /proc/net/tcp or /proc/net/tcp6.
[[nodiscard]] std::vector<TcpSocket> listeners_in(std::string_view table);

}  // namespace ddl::os
