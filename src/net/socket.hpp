// These helpers bind TCP sockets, accept connections, set socket options, and return the addresses of a connection's
// ends.
//
// They do not use asio, because the worker library includes them. All descriptors that they create are non-blocking and
// close-on-exec. A function that returns an invalid descriptor has set errno.
#pragma once

#include <sys/socket.h>

#include <chrono>
#include <compare>
#include <cstddef>
#include <cstdint>
#include <string>

#include "os/fd.hpp"

namespace ddl::net {

// The backlog for listen(). The kernel lowers it to net.core.somaxconn.
inline constexpr int kBacklog = 65535;
// The pause after accept() has failed for lack of descriptors or memory. Retrying at once would only waste CPU time.
inline constexpr auto kAcceptPause = std::chrono::milliseconds(200);
// How long to wait for the peer to close its end first. Closing a socket with unread input resets the connection, and
// the peer may then lose the last bytes that were sent to it.
inline constexpr auto kLingerTime = std::chrono::seconds(3);

enum class Reach : std::uint8_t {
    // The socket listens on all loopback addresses, or only on 127.0.0.1 if IPv6 is not available.
    kLoopback,
    // The socket listens on all addresses, but the kernel drops packets that come from another machine.
    kThisMachine,
    // The socket listens on all IPv6 and IPv4 addresses, or on all IPv4 addresses if IPv6 is not available.
    kEverywhere,
};

[[nodiscard]] os::Fd bound_socket(Reach reach, std::uint16_t port);
[[nodiscard]] os::Fd bound_socket(const sockaddr_storage& address);

struct SocketEnd {
    // The numeric address, without a scope and never in the IPv4-mapped form. It is empty if the socket has no such
    // end, for example after a disconnect.
    std::string address;
    std::uint16_t port = 0;

    friend auto operator<=>(const SocketEnd&, const SocketEnd&) = default;
};

[[nodiscard]] SocketEnd own_end(int fd);
[[nodiscard]] SocketEnd peer_end(int fd);
[[nodiscard]] std::string own_address(int fd);
[[nodiscard]] std::string peer_address(int fd);

// Returns how many file descriptors this process may have open (the soft RLIMIT_NOFILE).
[[nodiscard]] std::size_t descriptor_limit();

// Accepts the next pending connection. If the result is invalid and errno is EAGAIN, no connection is ready now. After
// any other error, the caller should pause for kAcceptPause.
[[nodiscard]] os::Fd accept_next(int listener, SocketEnd& peer);

// By default, a connection fails when the other host has acknowledged nothing for this long.
inline constexpr auto kUsualSilenceLimit = std::chrono::seconds(60);
// The same timeout for the connections of workers. Workers cannot reconnect, so their connections must outlast the
// longest network outage that a job waits for by default.
inline constexpr auto kWorkersSilenceLimit = std::chrono::seconds(900);

// Makes close() reset the connection. That takes a single packet, and the kernel keeps no state for a peer that never
// closes its end.
void reset_on_close(int fd);

// Sets the options that all connections of an agent use: TCP_NODELAY, keep-alive probes, and `silence_limit` as the
// time after which the connection fails if the other host acknowledges nothing.
void tune_socket(int fd, std::chrono::seconds silence_limit = kUsualSilenceLimit);
// Sets how long the connection survives without acknowledgements. Callers use it to raise the default of tune_socket().
void limit_silence(int fd, std::chrono::seconds limit);

}  // namespace ddl::net
