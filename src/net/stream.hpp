// Stream is a buffered socket on the event loop, with optional TLS. It wraps a net::Connection, so that it has a single
// owner and its users need no asio headers.
//
// No method blocks. The callbacks are called from the loop or from drain(), and may destroy the stream. No callback
// runs after `closed`. The destructor closes the socket and discards queued data. The stream is also closed if the peer
// leaves 128 MiB unread.
#pragma once

#include <functional>
#include <memory>
#include <string>
#include <string_view>

#include "net/loop.hpp"
#include "os/fd.hpp"
#include "wire/cipher.hpp"
#include "wire/shared_bytes.hpp"

namespace ddl::net {

class Connection;

class Stream {
public:
    Stream(Loop& loop, os::Fd socket, std::function<void(std::string_view)> received, std::function<void()> closed,
           std::unique_ptr<wire::Cipher> tls = nullptr);
    Stream(const Stream&) = delete;
    Stream& operator=(const Stream&) = delete;
    ~Stream();

    void send(wire::SharedBytes bytes);
    // Reads the bytes that have already arrived, up to 1 MiB, and passes them to the `received` callback at once.
    void drain();
    // Stops reading from the socket. A server calls this when it has the whole request, so that the client can shut
    // down its sending side and still get the reply.
    void stop_reading();
    // Sends the queued data, and waits at most `limit` for the peer to close. Then the `closed` callback is called.
    void close_when_sent(Duration limit);

private:
    std::shared_ptr<Connection> connection_;
    std::function<void()> closed_;
};

}  // namespace ddl::net
