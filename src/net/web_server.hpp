// WebServer is a small HTTP server for GET and HEAD requests. It serves at most 32 clients at a time, and allows each
// 16 KiB of request and 30 s. No method blocks. run::WebViews owns it.
//
// When all places are taken, a new client replaces the oldest, so idle connections cannot lock anyone out. On a
// loopback address, the Host header must be "localhost" or a numeric address. That prevents DNS rebinding, in which a
// web site points its own name at the loopback address.
#pragma once

#include <cstdint>
#include <functional>
#include <map>
#include <memory>
#include <string>

#include "base/result.hpp"
#include "net/listener.hpp"
#include "wire/http_head.hpp"

namespace ddl::net {

class WebServer {
public:
    // An answer is shared, because the same body may be sent to many clients at once.
    using Answer = std::shared_ptr<const wire::HttpAnswer>;
    // Returns the answer for a path, or null if it is not available yet. In that case the client waits, and
    // answer_waiting() calls the handler again.
    using Handler = std::function<Answer(const std::string& path)>;

    WebServer(Loop& loop, Handler handler);
    ~WebServer();

    // Starts listening on the address `numeric`, and returns the port. If `port` is 0, any free port is used.
    [[nodiscard]] Result<std::uint16_t> listen(const std::string& numeric, std::uint16_t port);
    void answer_waiting();

private:
    struct Client;

    void accept(os::Fd fd);
    void on_bytes(Client& client, std::string_view bytes);
    static void answer(Client& client, const Answer& answer);
    void drop(std::uint64_t number);

    Loop& loop_;
    Handler handler_;
    bool loopback_ = true;
    std::unique_ptr<Listener> listener_;
    // The clients are keyed by the order of their arrival, so the oldest comes first.
    std::map<std::uint64_t, std::unique_ptr<Client>> clients_;
    std::uint64_t accepted_ = 0;
};

}  // namespace ddl::net
