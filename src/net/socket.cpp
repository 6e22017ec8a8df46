#include "net/socket.hpp"

#include <linux/filter.h>
#include <net/if_arp.h>
#include <netinet/in.h>
#include <netinet/tcp.h>
#include <sys/resource.h>

#include <algorithm>
#include <array>
#include <cerrno>
#include <string_view>

#include "net/address.hpp"

namespace ddl::net {
namespace {

sockaddr_storage wildcard(int family, std::uint16_t port) {
    return *socket_address(family == AF_INET6 ? "::" : "0.0.0.0", port);
}

constexpr std::string_view kLoopbackInterface = "lo";

// Returns a TCP socket that is bound to `address`, and also to `interface` unless that is empty. On failure it returns
// an invalid descriptor and sets errno.
os::Fd bound_on(const sockaddr_storage& address, std::string_view interface) {
    os::Fd fd(::socket(address.ss_family, SOCK_STREAM | SOCK_NONBLOCK | SOCK_CLOEXEC, 0));
    if (!fd) {
        return fd;
    }
    constexpr int kOn = 1;
    constexpr int kOff = 0;
    ::setsockopt(fd.get(), SOL_SOCKET, SO_REUSEADDR, &kOn, sizeof kOn);
    if (address.ss_family == AF_INET6) {
        ::setsockopt(fd.get(), IPPROTO_IPV6, IPV6_V6ONLY, &kOff, sizeof kOff);
    }
    const bool placed = interface.empty() || ::setsockopt(fd.get(), SOL_SOCKET, SO_BINDTODEVICE, interface.data(),
                                                          static_cast<socklen_t>(interface.size())) == 0;
    if (!placed || ::bind(fd.get(), reinterpret_cast<const sockaddr*>(&address), size_of(address)) != 0) {
        const int error = errno;
        fd.reset();
        errno = error;
    }
    return fd;
}

// Attaches a socket filter that drops all packets from other machines. The filter passes only packets from the loopback
// device, over which every packet from this machine to one of its own addresses travels. SO_BINDTODEVICE cannot do
// this, because it goes by the interface that has the address. Accepted sockets inherit the filter.
bool drop_foreign_packets(int fd) {
    auto program = std::to_array<sock_filter>({
        {BPF_LD | BPF_W | BPF_ABS, 0, 0, static_cast<std::uint32_t>(SKF_AD_OFF + SKF_AD_HATYPE)},
        {BPF_JMP | BPF_JEQ | BPF_K, 0, 1, ARPHRD_LOOPBACK},
        // Accept the packet. The value is the number of bytes to keep.
        {BPF_RET | BPF_K, 0, 0, UINT32_MAX},
        {BPF_RET | BPF_K, 0, 0, 0},
    });
    const sock_fprog filter{program.size(), program.data()};
    return ::setsockopt(fd, SOL_SOCKET, SO_ATTACH_FILTER, &filter, sizeof filter) == 0;
}

// Returns whether this error of accept() concerns only one pending connection, so that the listener still works.
bool concerns_one_connection(int error) {
    return error == EINTR || error == ECONNABORTED || error == EPROTO || error == EPERM || error == ENETDOWN ||
           error == ENETUNREACH || error == EHOSTDOWN || error == EHOSTUNREACH || error == ENOPROTOOPT;
}

SocketEnd end_at(const sockaddr_storage& address) {
    return {numeric_address(address),
            ntohs(address.ss_family == AF_INET6 ? reinterpret_cast<const sockaddr_in6&>(address).sin6_port
                                                : reinterpret_cast<const sockaddr_in&>(address).sin_port)};
}

SocketEnd end_by(int (*name)(int, sockaddr*, socklen_t*), int fd) {
    sockaddr_storage address{};
    socklen_t size = sizeof address;
    return name(fd, reinterpret_cast<sockaddr*>(&address), &size) == 0 ? end_at(address) : SocketEnd();
}

}  // namespace

os::Fd bound_socket(Reach reach, std::uint16_t port) {
    // Bind to the loopback interface instead of one address, because MASTER_ADDR may also be 127.0.1.1 or ::1.
    if (reach == Reach::kLoopback) {
        os::Fd all = bound_on(wildcard(AF_INET6, port), kLoopbackInterface);
        return all ? std::move(all) : bound_socket(*socket_address("127.0.0.1", port));
    }
    os::Fd fd = bound_socket(wildcard(AF_INET6, port));
    if (!fd && errno != EADDRINUSE && errno != EACCES) {
        // The kernel probably has no IPv6, so try IPv4.
        fd = bound_socket(wildcard(AF_INET, port));
    }
    // If the bind or the filter has failed, fall back to loopback. The port may still be free there when another
    // program uses it on a different address.
    if (reach == Reach::kThisMachine && (!fd || !drop_foreign_packets(fd.get()))) {
        fd.reset();
        return bound_socket(Reach::kLoopback, port);
    }
    return fd;
}

os::Fd bound_socket(const sockaddr_storage& address) {
    return bound_on(address, {});
}

SocketEnd own_end(int fd) {
    return end_by(::getsockname, fd);
}

std::string own_address(int fd) {
    return own_end(fd).address;
}

SocketEnd peer_end(int fd) {
    return end_by(::getpeername, fd);
}

std::string peer_address(int fd) {
    return peer_end(fd).address;
}

std::size_t descriptor_limit() {
    rlimit limit{};
    return ::getrlimit(RLIMIT_NOFILE, &limit) == 0 ? limit.rlim_cur : SIZE_MAX;
}

os::Fd accept_next(int listener, SocketEnd& peer) {
    sockaddr_storage address{};
    socklen_t size = sizeof address;
    os::Fd fd(::accept4(listener, reinterpret_cast<sockaddr*>(&address), &size, SOCK_NONBLOCK | SOCK_CLOEXEC));
    if (fd) {
        peer = end_at(address);
    } else if (concerns_one_connection(errno)) {
        // The caller can simply poll again, because the listener stays readable if more connections are pending.
        errno = EAGAIN;
    }
    return fd;
}

void reset_on_close(int fd) {
    constexpr linger kReset{1, 0};
    ::setsockopt(fd, SOL_SOCKET, SO_LINGER, &kReset, sizeof kReset);
}

void tune_socket(int fd, std::chrono::seconds silence_limit) {
    const auto set = [fd](int level, int name, int value) {
        ::setsockopt(fd, level, name, &value, sizeof value);
    };
    const auto limit = static_cast<int>(silence_limit.count());
    set(IPPROTO_TCP, TCP_NODELAY, 1);
    set(SOL_SOCKET, SO_KEEPALIVE, 1);
    set(IPPROTO_TCP, TCP_KEEPIDLE, std::clamp(limit - 1, 1, 15));
    set(IPPROTO_TCP, TCP_KEEPINTVL, std::clamp(limit / 12, 1, 5));
    set(IPPROTO_TCP, TCP_KEEPCNT, 6);
    limit_silence(fd, silence_limit);
}

// TCP_USER_TIMEOUT takes precedence over the number of keep-alive probes (see tcp(7)).
void limit_silence(int fd, std::chrono::seconds limit) {
    const auto milliseconds = static_cast<int>(std::chrono::milliseconds(limit).count());
    ::setsockopt(fd, IPPROTO_TCP, TCP_USER_TIMEOUT, &milliseconds, sizeof milliseconds);
}

}  // namespace ddl::net
