// Creates pipes and socket pairs for talking to a child process.
//
// Both ends are close-on-exec.
#pragma once

#include "base/result.hpp"
#include "os/fd.hpp"

namespace ddl::os {

struct Pipe {
    Fd reader;
    Fd writer;
};
[[nodiscard]] Result<Pipe> make_pipe();

struct SocketPair {
    Fd ours;
    Fd theirs;
};
[[nodiscard]] Result<SocketPair> make_socket_pair(int type);  // `type` is a socket type, such as SOCK_STREAM

}  // namespace ddl::os
