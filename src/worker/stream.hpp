// One TCP connection of the worker library: dialling, sending and receiving, each with a deadline.
//
// Blocking with poll(); the descriptor is non-blocking and close-on-exec. Errors come back as values whose text names
// the endpoint.
#pragma once

#include <cstdint>
#include <string>
#include <string_view>

#include "base/result.hpp"
#include "os/fd.hpp"
#include "wire/cipher.hpp"
#include "worker/deadline.hpp"

namespace ddl::worker {

// Whether the descriptor became ready before the end. Errors and hang-ups count as ready: the next call tells.
// The deadline's alarm ends the connection.
[[nodiscard]] bool wait_ready(int fd, short events, const Deadline& deadline);

// Tries all addresses of the host again and again until one answers; pauses of 50 ms, doubled up to 1 s. The look-up
// is repeated for every try (a name may appear later) and is the one thing that can outlast the deadline. An error
// lists the last failure of each address.
[[nodiscard]] Result<os::Fd> dial(const std::string& host, std::uint16_t port, const Deadline& deadline);
// One try of each address. The error is_missing if all have refused the connection.
[[nodiscard]] Result<os::Fd> dial_once(const std::string& host, std::uint16_t port, const Deadline& deadline);

// The pauses between the tries of dial(), and of whatever else is tried again.
class Pauses {
public:
    explicit Pauses(std::chrono::milliseconds first = std::chrono::milliseconds(50)) : next_(first) {
    }
    // False if the deadline had passed, or its alarm has rung. Throws at Ctrl-C (worker/keyboard_interrupt.hpp).
    [[nodiscard]] bool sleep(const Deadline& deadline);

private:
    std::chrono::milliseconds next_;
};

// For a connection that has been silent. If TCP is retransmitting, it does so every 2 s from now on instead of backing
// off (from Linux 6.15 on), and for half an hour whatever tcp_retries2 says. False if it is not.
[[nodiscard]] bool hasten_retransmissions(int fd);
void restore_retransmissions(int fd);

enum class Transfer : std::uint8_t { kDone, kTimeout };

// Sends all bytes, the first of them in one segment as far as the socket's buffer goes. Error: connection lost.
[[nodiscard]] Result<Transfer> send_all(int fd, std::string_view bytes, const Deadline& deadline);
// The same; `bytes` becomes what has not been sent.
[[nodiscard]] Result<Transfer> send_from(int fd, std::string_view& bytes, const Deadline& deadline);

// Waits until something can be read and appends it to `into`. Looks at least once, even past the deadline.
[[nodiscard]] Result<Transfer> receive_some(int fd, std::string& into, const Deadline& deadline);
// The same through `cipher`, whose handshake it carries on; null: the connection is plain.
[[nodiscard]] Result<Transfer> receive_some(int fd, wire::Cipher* cipher, std::string& into, const Deadline& deadline);
// Its second half: appends the text that `bytes` complete, and sends what the cipher answers.
[[nodiscard]] Result<Transfer> decrypt(int fd, wire::Cipher& cipher, std::string_view bytes, std::string& into,
                                       const Deadline& deadline);

}  // namespace ddl::worker
