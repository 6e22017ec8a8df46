#include "net/socket_owner.hpp"

#include <linux/inet_diag.h>
#include <linux/netlink.h>
#include <linux/sock_diag.h>
#include <netinet/in.h>
#include <netinet/tcp.h>

#include <array>
#include <cstring>
#include <optional>

#include "net/address.hpp"

namespace ddl::net {
namespace {

struct DiagRequest {
    nlmsghdr header;
    inet_diag_req_v2 body;
};

// Writes the binary form of the address `numeric` to `into`. Returns its family, or AF_UNSPEC if the text is not valid.
std::uint8_t copy_address(const std::string& numeric, void* into) {
    const std::optional<sockaddr_storage> address = socket_address(numeric, 0);
    if (!address) {
        return AF_UNSPEC;
    }
    if (address->ss_family == AF_INET) {
        std::memcpy(into, &reinterpret_cast<const sockaddr_in&>(*address).sin_addr, sizeof(in_addr));
        return AF_INET;
    }
    std::memcpy(into, &reinterpret_cast<const sockaddr_in6&>(*address).sin6_addr, sizeof(in6_addr));
    return AF_INET6;
}

std::string source_address(const inet_diag_msg& socket) {
    sockaddr_storage address{};
    address.ss_family = socket.idiag_family;
    if (socket.idiag_family == AF_INET) {
        std::memcpy(&reinterpret_cast<sockaddr_in&>(address).sin_addr, socket.id.idiag_src, sizeof(in_addr));
    } else {
        std::memcpy(&reinterpret_cast<sockaddr_in6&>(address).sin6_addr, socket.id.idiag_src, sizeof(in6_addr));
    }
    return numeric_address(address);
}

// Returns whether the kernel's answer really describes the client's socket. If an exact lookup finds no connection, the
// kernel may return a listening socket on the client's port instead, which has no remote port.
bool is_client(const inet_diag_msg& socket, const DiagRequest& request, const std::string& address) {
    return socket.id.idiag_sport == request.body.id.idiag_sport &&
           socket.id.idiag_dport == request.body.id.idiag_dport && source_address(socket) == address;
}

// Sends the query and reads the answer. It never blocks, because the kernel produces the answer during send() and
// recv().
SocketOwner ask_kernel(os::Fd& fd, const DiagRequest& request, const std::string& address) {
    if (!fd) {
        fd.reset(::socket(AF_NETLINK, SOCK_DGRAM | SOCK_CLOEXEC, NETLINK_SOCK_DIAG));
    }
    if (!fd || ::send(fd.get(), &request, sizeof request, 0) < 0) {
        return {};
    }
    std::array<char, 8192> bytes{};
    SocketOwner owner;
    for (ssize_t got = 0; (got = ::recv(fd.get(), bytes.data(), bytes.size(), MSG_DONTWAIT)) > 0;) {
        struct {
            nlmsghdr header;
            inet_diag_msg socket;
        } reply{};
        for (std::size_t at = 0; at + sizeof reply <= static_cast<std::size_t>(got);
             at += NLMSG_ALIGN(reply.header.nlmsg_len)) {
            std::memcpy(&reply, &bytes[at], sizeof reply);
            if (reply.header.nlmsg_type != SOCK_DIAG_BY_FAMILY || reply.header.nlmsg_len < sizeof reply) {
                return owner;
            }
            if (!is_client(reply.socket, request, address)) {
                continue;
            }
            if (reply.socket.idiag_inode != 0) {
                return {SocketOwner::State::kOpen, reply.socket.idiag_uid};
            }
            owner.state = SocketOwner::State::kClosed;
        }
    }
    return owner;
}

}  // namespace

SocketOwner owner_of_client(const SocketEnd& client, const SocketEnd& server, os::Fd& kept) {
    DiagRequest request{};
    request.header = {sizeof request, SOCK_DIAG_BY_FAMILY, NLM_F_REQUEST, 0, 0};
    request.body.sdiag_family = copy_address(client.address, request.body.id.idiag_src);
    copy_address(server.address, request.body.id.idiag_dst);
    request.body.sdiag_protocol = IPPROTO_TCP;
    request.body.idiag_states = ~(1U << TCP_LISTEN);
    request.body.id.idiag_sport = htons(client.port);
    request.body.id.idiag_dport = htons(server.port);
    request.body.id.idiag_cookie[0] = request.body.id.idiag_cookie[1] = INET_DIAG_NOCOOKIE;
    SocketOwner owner = ask_kernel(kept, request, client.address);
    // The exact lookup misses a socket that is bound to an interface, or whose target address was translated by NAT. In
    // that case, search a dump of all sockets.
    request.header.nlmsg_flags |= NLM_F_DUMP;
    for (const int family : {AF_INET, AF_INET6}) {
        if (owner.state == SocketOwner::State::kUnknown) {
            request.body.sdiag_family = static_cast<std::uint8_t>(family);
            // Each dump uses a new netlink socket, because its unread rest would disturb the next query on `kept`.
            os::Fd once;
            owner = ask_kernel(once, request, client.address);
        }
    }
    return owner;
}

}  // namespace ddl::net
