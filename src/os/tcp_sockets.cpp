#include "os/tcp_sockets.hpp"

#include <linux/inet_diag.h>
#include <linux/netlink.h>
#include <linux/sock_diag.h>
#include <netinet/in.h>
#include <netinet/tcp.h>

#include <algorithm>
#include <array>
#include <cstddef>
#include <cstring>
#include <span>
#include <sstream>

#include "base/text.hpp"
#include "os/procfs.hpp"

namespace ddl::os {
namespace {

struct DiagRequest {
    nlmsghdr header;
    inet_diag_req_v2 body;
};

template <class T>
T value_at(std::string_view bytes, std::size_t offset) {
    T value{};
    if (offset + sizeof value <= bytes.size()) {
        std::memcpy(&value, bytes.data() + offset, sizeof value);
    }
    return value;
}

// Returns the counters in a socket's netlink attributes. They are read by offset, because the C library's struct
// tcp_info lacks most of them, although <linux/tcp.h> has had them all since Linux 4.6.
TcpCounters counters_in_attributes(std::string_view attributes) {
    constexpr std::size_t kBytesAcked = 120;
    constexpr std::size_t kBytesReceived = 128;
    constexpr std::size_t kDataSegsIn = 152;
    constexpr std::size_t kDataSegsOut = 156;
    constexpr std::size_t kAlignment = 4;
    for (std::size_t at = 0; at < attributes.size();) {
        const auto header = value_at<nlattr>(attributes, at);
        if (header.nla_len < sizeof header) {
            break;
        }
        if (header.nla_type == INET_DIAG_INFO) {
            const std::string_view info = attributes.substr(at + sizeof header, header.nla_len - sizeof header);
            const auto silence = std::min(value_at<std::uint32_t>(info, offsetof(tcp_info, tcpi_last_data_sent)),
                                          value_at<std::uint32_t>(info, offsetof(tcp_info, tcpi_last_data_recv)));
            return {value_at<std::int64_t>(info, kBytesAcked) + value_at<std::int64_t>(info, kBytesReceived),
                    value_at<std::uint32_t>(info, kDataSegsOut), value_at<std::uint32_t>(info, kDataSegsIn),
                    std::chrono::milliseconds(silence)};
        }
        at += (header.nla_len + kAlignment - 1) / kAlignment * kAlignment;
    }
    return {};
}

// Returns the part of `address` that is the IP address itself.
std::span<std::byte> ip_bytes(sockaddr_storage& address) {
    if (address.ss_family == AF_INET) {
        return std::as_writable_bytes(std::span(&reinterpret_cast<sockaddr_in&>(address).sin_addr, 1));
    }
    return std::as_writable_bytes(std::span(&reinterpret_cast<sockaddr_in6&>(address).sin6_addr, 1));
}

DiagRequest diag_request(TcpQuery query, sa_family_t family) {
    using enum TcpQuery::State;
    DiagRequest request{};
    request.header = {sizeof request, SOCK_DIAG_BY_FAMILY, NLM_F_REQUEST, 0, 0};
    request.body.sdiag_family = static_cast<std::uint8_t>(family);
    request.body.sdiag_protocol = IPPROTO_TCP;
    request.body.idiag_states = query.state == kListening ? 1U << TCP_LISTEN : ~(1U << TCP_LISTEN);
    if (query.state == kEstablished) {
        request.body.idiag_states = 1U << TCP_ESTABLISHED;
        request.body.idiag_ext = 1U << (INET_DIAG_INFO - 1U);
    }
    inet_diag_sockid& id = request.body.id;
    id.idiag_sport = htons(query.local_port);
    id.idiag_dport = htons(query.remote_port);
    id.idiag_cookie[0] = id.idiag_cookie[1] = INET_DIAG_NOCOOKIE;
    if (query.connection) {
        std::ranges::copy(ip_bytes(query.connection->local), reinterpret_cast<std::byte*>(id.idiag_src));
        std::ranges::copy(ip_bytes(query.connection->remote), reinterpret_cast<std::byte*>(id.idiag_dst));
    } else {
        request.header.nlmsg_flags |= NLM_F_DUMP;
    }
    return request;
}

TcpSocket socket_in_reply(std::string_view payload) {
    const auto reply = value_at<inet_diag_msg>(payload, 0);
    TcpSocket socket{.local_port = ntohs(reply.id.idiag_sport),
                     .remote_port = ntohs(reply.id.idiag_dport),
                     .uid = reply.idiag_uid,
                     .inode = reply.idiag_inode,
                     .carried = counters_in_attributes(payload.substr(sizeof reply))};
    socket.local_address.ss_family = reply.idiag_family;
    const std::span<std::byte> address = ip_bytes(socket.local_address);
    std::memcpy(address.data(), reply.id.idiag_src, address.size());
    return socket;
}

// Sends the request, and adds the sockets of the answer to `found`. The kernel produces its answer during send() and
// recv(), so neither call waits.
void ask_kernel(Fd& kernel, const DiagRequest& request, std::vector<TcpSocket>& found) {
    if (!kernel) {
        kernel.reset(::socket(AF_NETLINK, SOCK_DGRAM | SOCK_CLOEXEC, NETLINK_SOCK_DIAG));
    }
    if (!kernel || ::send(kernel.get(), &request, sizeof request, 0) < 0) {
        return;
    }
    std::array<char, 32 * 1024> buffer;
    for (ssize_t size = 0; (size = ::recv(kernel.get(), buffer.data(), buffer.size(), MSG_DONTWAIT)) > 0;) {
        for (std::string_view rest(buffer.data(), static_cast<std::size_t>(size)); !rest.empty();) {
            const auto header = value_at<nlmsghdr>(rest, 0);
            if (header.nlmsg_type != SOCK_DIAG_BY_FAMILY || header.nlmsg_len < sizeof header + sizeof(inet_diag_msg) ||
                header.nlmsg_len > rest.size()) {
                return;
            }
            found.push_back(socket_in_reply(rest.substr(sizeof header, header.nlmsg_len - sizeof header)));
            if ((header.nlmsg_flags & NLM_F_MULTI) == 0) {
                return;
            }
            rest.remove_prefix(std::min<std::size_t>(NLMSG_ALIGN(header.nlmsg_len), rest.size()));
        }
    }
}

}  // namespace

std::vector<TcpSocket> listeners_in(std::string_view table) {
    std::vector<TcpSocket> found;
    for (const std::string_view line : split(table, '\n')) {
        std::istringstream fields{std::string(line)};
        std::string skipped;
        unsigned state = 0;
        TcpSocket socket;
        std::getline(fields >> skipped, skipped, ':') >> std::hex >> socket.local_port >> skipped >> state;
        fields >> skipped >> skipped >> skipped >> std::dec >> socket.uid >> skipped >> socket.inode;
        if (fields && state == TCP_LISTEN) {
            found.push_back(socket);
        }
    }
    return found;
}

std::vector<TcpSocket> find_tcp_sockets(const TcpQuery& query, Fd* kept) {
    std::vector<TcpSocket> found;
    Fd once;
    if (query.connection) {
        ask_kernel(kept != nullptr ? *kept : once, diag_request(query, query.connection->local.ss_family), found);
    } else {
        ask_kernel(once, diag_request(query, AF_INET6), found);
        ask_kernel(once, diag_request(query, AF_INET), found);
    }
    if (found.empty() && query.state == TcpQuery::State::kListening) {
        found = listeners_in(read_whole("/proc/net/tcp6").value_or("") + read_whole("/proc/net/tcp").value_or(""));
    }
    // If the kernel does not find a connection, it may return a listening socket on its local port instead.
    std::erase_if(found, [&query](const TcpSocket& socket) {
        return (query.local_port != 0 && socket.local_port != query.local_port) ||
               (query.remote_port != 0 && socket.remote_port != query.remote_port);
    });
    return found;
}

}  // namespace ddl::os
