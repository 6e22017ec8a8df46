// Plain calls on TCP sockets: bind, accept, tune, name the ends.
//
// Free of asio, since the worker library carries it. Descriptors made here are non-blocking and close-on-exec; where
// none is returned, errno says why.
#pragma once

#include <sys/socket.h>

#include <chrono>
#include <compare>
#include <cstddef>
#include <cstdint>
#include <string>

#include "os/fd.hpp"

namespace ddl::net {

inline constexpr int kBacklog = 65535;  // the kernel lowers it to net.core.somaxconn
// With descriptors or memory used up, accepting again at once would only burn the processor.
inline constexpr auto kAcceptPause = std::chrono::milliseconds(200);
// Closing with unread input resets a connection and takes what was sent last away from the peer: it is given this long
// to close first.
inline constexpr auto kLingerTime = std::chrono::seconds(3);

enum class Reach : std::uint8_t {
    kLoopback,     // loopback addresses; without IPv6, 127.0.0.1
    kThisMachine,  // all addresses, but the kernel drops what comes from another machine
    kEverywhere,   // a dual-stack wildcard; without IPv6, IPv4's
};

[[nodiscard]] os::Fd bound_socket(Reach reach, std::uint16_t port);
[[nodiscard]] os::Fd bound_socket(const sockaddr_storage& address);

struct SocketEnd {
    std::string address;  // numeric and plain (no v4-mapped form, no scope); empty if there is none (any more)
    std::uint16_t port = 0;

    friend auto operator<=>(const SocketEnd&, const SocketEnd&) = default;
};

[[nodiscard]] SocketEnd own_end(int fd);
[[nodiscard]] SocketEnd peer_end(int fd);
[[nodiscard]] std::string own_address(int fd);
[[nodiscard]] std::string peer_address(int fd);

[[nodiscard]] std::size_t descriptor_limit();  // of this process

// The next connection that waits. EAGAIN: none for now; after any other error pause for kAcceptPause.
[[nodiscard]] os::Fd accept_next(int listener, SocketEnd& peer);

// How long a connection lasts while the other host acknowledges nothing.
inline constexpr auto kUsualSilenceLimit = std::chrono::seconds(60);
// Workers cannot connect again, so theirs outlast the longest interruption that is waited for by default.
inline constexpr auto kWorkersSilenceLimit = std::chrono::seconds(900);

// Makes close() reset the connection: one packet, and the kernel keeps nothing for a peer that never closes its end.
void reset_on_close(int fd);

// Sets what all connections of an agent have: no delay, keep-alive probes, and that limit.
void tune_socket(int fd, std::chrono::seconds silence_limit = kUsualSilenceLimit);
// Raises the limit of a socket that has the usual one.
void limit_silence(int fd, std::chrono::seconds limit);

}  // namespace ddl::net
