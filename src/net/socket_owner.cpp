#include "net/socket_owner.hpp"

#include <optional>

#include "net/address.hpp"
#include "os/tcp_sockets.hpp"

namespace ddl::net {
namespace {

SocketOwner owner_among(const std::vector<os::TcpSocket>& sockets, const std::string& address) {
    SocketOwner owner;
    for (const os::TcpSocket& socket : sockets) {
        if (numeric_address(socket.local_address) != address) {
            continue;
        }
        if (socket.inode != 0) {
            return {SocketOwner::State::kOpen, socket.uid};
        }
        owner.state = SocketOwner::State::kClosed;
    }
    return owner;
}

}  // namespace

SocketOwner owner_of_client(const SocketEnd& client, const SocketEnd& server, os::Fd& kept) {
    const std::optional<sockaddr_storage> from = socket_address(client.address, 0);
    if (!from) {
        return {};
    }
    const sockaddr_storage to = socket_address(server.address, 0).value_or(sockaddr_storage{});
    os::TcpQuery query{os::TcpQuery::State::kNotListening, client.port, server.port, {{*from, to}}};
    const SocketOwner owner = owner_among(os::find_tcp_sockets(query, &kept), client.address);
    if (owner.state != SocketOwner::State::kUnknown) {
        return owner;
    }
    // The lookup of a connection misses some sockets, so search all sockets with these two ports.
    query.connection.reset();
    return owner_among(os::find_tcp_sockets(query), client.address);
}

bool kernel_shows_connections() {
    return !os::find_tcp_sockets({os::TcpQuery::State::kNotListening, 0, 0, {}}).empty();
}

}  // namespace ddl::net
