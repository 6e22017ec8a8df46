#include "net/web_server.hpp"

#include <sys/socket.h>

#include <cerrno>
#include <cstring>

#include "base/text.hpp"
#include "net/address.hpp"
#include "net/port_owner.hpp"
#include "net/stream.hpp"

namespace ddl::net {
namespace {

constexpr std::size_t kMostHttpClients = 32;
constexpr auto kHttpClientTime = std::chrono::seconds(30);

WebServer::Answer http_refusal(std::string_view status, const char* why) {
    return std::make_shared<const wire::HttpAnswer>(wire::HttpAnswer{.status = status, .body = why});
}

}  // namespace

struct WebServer::Client {
    explicit Client(Loop& loop) : limit(loop) {
    }

    std::uint64_t number = 0;
    std::string head;
    std::optional<std::string> path;  // The requested path, without the query string.
    bool wants_head_only = false;
    bool is_answered = false;
    Timer limit;
    std::unique_ptr<Stream> stream;
};

WebServer::WebServer(Loop& loop, Handler handler) : loop_(loop), handler_(std::move(handler)) {
}

WebServer::~WebServer() = default;

Result<std::uint16_t> WebServer::listen(const std::string& numeric, std::uint16_t port) {
    loopback_ = numeric.starts_with("127.") || numeric == "::1";
    const std::optional<sockaddr_storage> place = socket_address(numeric, port);
    os::Fd fd = place ? bound_socket(*place) : os::Fd();
    if (!fd) {
        const int error = place ? errno : EADDRNOTAVAIL;
        const std::string owner = error == EADDRINUSE ? port_owner(port) : "";
        return fail("cannot listen on " + host_and_port(numeric, port) + ": " + std::strerror(error) +
                    (owner.empty() ? "" : ", held by " + owner));
    }
    port = own_end(fd.get()).port;
    listener_ =
        std::make_unique<Listener>(loop_, loopback_ ? Reach::kLoopback : Reach::kEverywhere, port, std::move(fd));
    const auto accepted = [this](os::Fd client, const std::string& /*address*/) {
        accept(std::move(client));
    };
    if (const Result<void> open = listener_->open({accepted, nullptr}); !open) {
        return fail(open.error().message);
    }
    return port;
}

void WebServer::accept(os::Fd fd) {
    if (clients_.size() >= kMostHttpClients) {
        drop(clients_.begin()->first);
    }
    Client& client = *(clients_[++accepted_] = std::make_unique<Client>(loop_));
    client.number = accepted_;
    client.limit.start(kHttpClientTime, [this, &client] { drop(client.number); });
    client.stream = std::make_unique<Stream>(
        loop_, std::move(fd), [this, &client](std::string_view bytes) { on_bytes(client, bytes); },
        [this, &client] { drop(client.number); });
}

void WebServer::on_bytes(Client& client, std::string_view bytes) {
    const std::size_t searched = client.head.size() - std::min(client.head.size(), wire::kHttpHeadEnd.size());
    const std::size_t end = client.head.append(bytes).find(wire::kHttpHeadEnd, searched);
    if (std::min(end, client.head.size()) > wire::kMaxHttpHeadBytes) {
        drop(client.number);
        return;
    }
    if (end == std::string::npos) {
        return;
    }
    client.stream->stop_reading();
    const std::optional<wire::HttpHead> request = wire::parse_http_head(std::string_view(client.head).substr(0, end));
    client.wants_head_only = request && request->method == "HEAD";
    if (!request || (request->method != "GET" && !client.wants_head_only)) {
        answer(client, http_refusal("400 Bad Request", "only GET and HEAD are answered\n"));
    } else if (const std::string& host = request->host;
               loopback_ && !host.empty() && host != "localhost" && !socket_address(host, 0)) {
        answer(client, http_refusal("403 Forbidden", "this port answers only requests for localhost or 127.0.0.1\n"));
    } else {
        const std::string path = request->target.substr(0, request->target.find('?'));
        const Answer found = handler_(path);
        client.path = path;
        answer(client, found);
    }
}

void WebServer::answer_waiting() {
    for (const auto& [number, client] : clients_) {
        if (client->path && !client->is_answered) {
            answer(*client, handler_(*client->path));
        }
    }
}

void WebServer::answer(Client& client, const Answer& answer) {
    if (!answer || std::exchange(client.is_answered, true)) {
        return;
    }
    client.stream->send(wire::http_head(*answer));
    if (!client.wants_head_only) {
        client.stream->send(answer->body);
    }
    client.stream->close_when_sent(kHttpClientTime);
}

void WebServer::drop(std::uint64_t number) {
    clients_.erase(number);
}

}  // namespace ddl::net
