// Asks the kernel which user owns the client end of a TCP connection.
//
// Only the sockets of this network namespace are visible. A query takes microseconds if the socket is found directly.
// Otherwise it scans the kernel's whole table of TCP sockets.
#pragma once

#include <sys/types.h>

#include <cstdint>

#include "net/socket.hpp"

namespace ddl::net {

struct SocketOwner {
    enum class State : std::uint8_t {
        // The socket is on another host or in another network namespace, or this kernel does not support the query.
        kUnknown,
        // No process has the socket open any more, so the kernel no longer knows its user.
        kClosed,
        kOpen,
    };

    State state = State::kUnknown;
    uid_t uid = 0;
};

// Returns the owner of the socket at `client` that is connected to `server`. `kept` is a netlink socket that the caller
// keeps between calls, because opening one costs more than a query. The function opens it if necessary.
[[nodiscard]] SocketOwner owner_of_client(const SocketEnd& client, const SocketEnd& server, os::Fd& kept);

// Whether the kernel lists TCP connections at all. Call it only while this process has one. It scans the whole table.
[[nodiscard]] bool kernel_shows_connections();

}  // namespace ddl::net
