#include "net/web_server.hpp"

#include <sys/socket.h>

#include <array>
#include <cerrno>
#include <cstring>

#include "base/text.hpp"
#include "net/address.hpp"
#include "net/port_owner.hpp"
#include "wire/http_store.hpp"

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
    os::Fd fd;
    std::string head;  // of the request; then what is unsent of the answer's
    std::optional<wire::HttpGet> request;
    Answer answer;
    std::string_view unsent_body;
    Timer limit;
    std::unique_ptr<Watch> watch;  // goes before the descriptor does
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
    client.fd = std::move(fd);
    client.limit.start(kHttpClientTime, [this, &client] { drop(client.number); });
    client.watch = loop_.watch_readable(client.fd.get(), [this, &client] { read(client); });
}

void WebServer::read(Client& client) {
    std::array<char, 4096> bytes{};
    const ssize_t count = ::recv(client.fd.get(), bytes.data(), bytes.size(), 0);
    if (count < 0 && (errno == EAGAIN || errno == EINTR)) {
        return;
    }
    if (count <= 0 || client.head.size() >= wire::kMaxHttpHeadBytes) {
        drop(client.number);
        return;
    }
    constexpr std::string_view kEnd = "\r\n\r\n";
    const std::size_t searched = client.head.size() - std::min(client.head.size(), kEnd.size());
    const std::size_t end = client.head.append(bytes.data(), static_cast<std::size_t>(count)).find(kEnd, searched);
    if (end == std::string::npos) {
        return;
    }
    client.watch.reset();
    const std::optional<wire::HttpGet> request = wire::parse_http_get(std::string_view(client.head).substr(0, end));
    Answer found;
    if (!request) {
        found = http_refusal("400 Bad Request", "only GET and HEAD are answered\n");
    } else if (const std::string& host = request->host;
               loopback_ && !host.empty() && host != "localhost" && !socket_address(host, 0)) {
        found = http_refusal("403 Forbidden", "this port answers only requests for localhost or 127.0.0.1\n");
    } else {
        found = handler_(request->path);
    }
    client.request = request;
    answer(client, std::move(found));
}

void WebServer::answer_waiting() {
    for (const auto& [number, client] : clients_) {
        if (client->request && !client->answer) {
            answer(*client, handler_(client->request->path));
        }
    }
}

void WebServer::answer(Client& client, Answer answer) {
    if (!answer || client.answer) {
        return;
    }
    client.answer = std::move(answer);
    client.head = wire::http_head(*client.answer);
    if (!client.request || !client.request->head_only) {
        client.unsent_body = client.answer->body;
    }
    client.watch = loop_.watch_writable(client.fd.get(), [this, &client] { write(client); });
}

void WebServer::write(Client& client) {
    const std::string_view piece = client.head.empty() ? client.unsent_body : client.head;
    const ssize_t count = ::send(client.fd.get(), piece.data(), piece.size(), MSG_NOSIGNAL);
    if (count > 0 && client.head.empty()) {
        client.unsent_body.remove_prefix(static_cast<std::size_t>(count));
    } else if (count > 0) {
        client.head.erase(0, static_cast<std::size_t>(count));
    }
    if ((count < 0 && errno != EAGAIN && errno != EINTR) || (client.head.empty() && client.unsent_body.empty())) {
        drop(client.number);
    }
}

void WebServer::drop(std::uint64_t number) {
    clients_.erase(number);
}

}  // namespace ddl::net
