// StoreClient is an asynchronous TCPStore client for code that runs on the event loop. Workers use the blocking
// ddlaunch::Store instead.
//
// Until the first reply arrives, the client reconnects and resends its requests, for up to a minute. That is needed
// because the store may not be listening yet, or a fixed port may still belong to the store of the previous round. No
// method blocks. A callback must not destroy the client.
#pragma once

#include <functional>
#include <memory>
#include <optional>
#include <string>
#include <vector>

#include "net/connector.hpp"
#include "net/stream.hpp"
#include "net/timer.hpp"
#include "wire/tcpstore.hpp"

namespace ddl::net {

class StoreClient {
public:
    using Done = std::function<void(const Result<std::string>& value)>;

    // If `tls_key` is empty, the client does not use TLS. Otherwise load_openssl() must have succeeded. If
    // `requires_tls` is false, the client falls back to an unencrypted connection when the store has no TLS.
    StoreClient(Loop& loop, std::string host, std::uint16_t port, std::string tls_key, bool requires_tls = true);

    // Sends the requests, and calls `done` with the reply. Only one call may be pending at a time. Only the last
    // request may have a reply, and it must be Get, Check, Wait or Barrier. For all but Get, `done` gets an empty
    // value.
    void call(const std::vector<wire::Request>& requests, Done done);

private:
    void dial();
    void dial_later();
    void on_connected(Connected socket);
    void on_bytes(std::string_view bytes);
    void give_up(const std::string& why);

    Loop& loop_;
    std::string host_;
    std::uint16_t port_;
    std::string tls_key_;
    bool requires_tls_;
    // Callbacks hold a weak pointer to this token, because a DNS lookup of the host may outlive this object.
    std::shared_ptr<bool> alive_ = std::make_shared<bool>();
    std::size_t tries_ = 0;
    Instant dial_until_;
    Timer timer_;
    std::optional<Connector> connector_;
    std::optional<Stream> stream_;
    wire::SharedBytes requests_;
    wire::ReplyParser::Shape shape_{};
    wire::ReplyParser parser_;
    Done done_;
    bool has_answered_ = false;
};

}  // namespace ddl::net
