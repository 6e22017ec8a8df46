// Asks the kernel which user owns the client end of a TCP connection: sock_diag(7), which needs no privilege.
//
// It sees the sockets of this network namespace only. Takes microseconds if the socket is there, and one walk through
// the kernel's table if it is not.
#pragma once

#include <sys/types.h>

#include <cstdint>

#include "net/socket.hpp"

namespace ddl::net {

struct SocketOwner {
    enum class State : std::uint8_t {
        kUnknown,  // the socket is elsewhere, or this kernel does not tell
        kClosed,   // no process has it any more, so the kernel has forgotten its user
        kOpen,
    };

    State state = State::kUnknown;
    uid_t uid = 0;
};

// `kept`: the caller's socket for these questions, opened here if it is not yet. That costs more than a question.
[[nodiscard]] SocketOwner owner_of_client(const SocketEnd& client, const SocketEnd& server, os::Fd& kept);

}  // namespace ddl::net
