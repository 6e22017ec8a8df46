// Stream sockets on this machine alone, named by a path or an abstract name.
//
// Used by run::WorkerChannel and by the library that workers link. Only connecting may block.
#pragma once

#include <sys/types.h>

#include <cstddef>
#include <optional>
#include <string>
#include <string_view>

#include "base/result.hpp"
#include "os/fd.hpp"

namespace ddl::os {

// A listening socket at that path, which must not exist yet; non-blocking, for this user only. Error: path and reason.
[[nodiscard]] Result<Fd> listen_at(const std::string& path);

// The same text as a name in the abstract namespace, which no removal of files can reach.
[[nodiscard]] inline std::string abstract_name(const std::string& path) {
    return '\0' + path;
}

// <folder>/ddlaunch-<nonce>.files, for the agent that has this socket. Programs write the files of snapshots there.
[[nodiscard]] inline std::string staging_directory_of(const std::string& socket) {
    return socket.ends_with(".sock") ? socket.substr(0, socket.rfind('.')) + ".files" : "";
}

// A blocking connection to a process of this user; waits while that one's backlog is full. None: errno says why.
[[nodiscard]] Fd connect_to_own_user(const std::string& name);

struct UnixPeer {
    Fd fd;  // non-blocking
    pid_t pid = 0;
    uid_t uid = 0;
};

// The next connection; nullopt when there is none.
[[nodiscard]] std::optional<UnixPeer> accept_peer(int listener);

// The pid of the process that made the connection. It is 0 for a process outside this pid namespace.
[[nodiscard]] int peer_pid(int connection);

// All bytes at once, or false: the peer is gone, or does not read what it was sent. `passed`: a descriptor that the
// peer gets a copy of; -1: none.
[[nodiscard]] bool send_whole(int fd, std::string_view bytes, int passed = -1);

// As recv(2), without blocking; `passed` is set when a descriptor came with the bytes.
[[nodiscard]] ssize_t receive(int fd, char* buffer, std::size_t size, Fd& passed);

}  // namespace ddl::os
