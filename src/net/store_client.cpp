#include "net/store_client.hpp"

#include <algorithm>
#include <utility>

#include "base/text.hpp"
#include "net/agent_sessions.hpp"
#include "net/socket.hpp"
#include "net/tls.hpp"
#include "os/clock.hpp"

namespace ddl::net {
namespace {

constexpr auto kStoreConnectLimit = std::chrono::seconds(5);
// core::last_words() recognizes this exact text in error output, so the two must stay in step.
constexpr const char* kStoreLost = "the server closed the connection";

}  // namespace

StoreClient::StoreClient(Loop& loop, std::string host, std::uint16_t port, std::string tls_key, bool requires_tls)
    : loop_(loop),
      host_(std::move(host)),
      port_(port),
      tls_key_(std::move(tls_key)),
      requires_tls_(requires_tls),
      timer_(loop) {
}

void StoreClient::call(const std::vector<wire::Request>& requests, Done done) {
    using Shape = wire::ReplyParser::Shape;
    std::string bytes;
    for (const wire::Request& request : requests) {
        wire::append_request(bytes, request);
    }
    requests_ = std::move(bytes);
    shape_ = std::holds_alternative<wire::op::Get>(requests.back()) ? Shape::kBlob : Shape::kByte;
    done_ = std::move(done);
    if (!has_answered_) {
        dial_until_ = os::now() + std::chrono::minutes(1);
        dial();
    } else if (stream_) {
        parser_.expect(shape_);
        stream_->send(std::exchange(requests_, {}));
    } else {
        timer_.start(Duration::zero(), [this] { give_up(kStoreLost); });
    }
}

void StoreClient::dial() {
    resolve(loop_, host_, [this, alive = std::weak_ptr(alive_)](const Result<std::vector<std::string>>& addresses) {
        if (alive.expired()) {
            return;
        }
        if (addresses && !addresses->empty()) {
            connector_.emplace(loop_, (*addresses)[tries_ % addresses->size()], port_, kStoreConnectLimit,
                               [this](Connected socket) { on_connected(std::move(socket)); });
        } else {
            dial_later();
        }
    });
}

void StoreClient::dial_later() {
    constexpr std::size_t kMaxDoublings = 7;
    if (os::now() >= dial_until_) {
        give_up("nothing answers at " + host_and_port(host_, port_));
        return;
    }
    timer_.start(std::chrono::milliseconds(5U << std::min(tries_++, kMaxDoublings)), [this] { dial(); });
}

void StoreClient::on_connected(Connected socket) {
    if (!socket) {
        dial_later();
        return;
    }
    tune_socket(socket->get(), kWorkersSilenceLimit);
    auto tls = tls_key_.empty() ? nullptr : open_tls(wire::Cipher::End::kClient, tls_key_, kStoreIdentity);
    // The raw pointer to the cipher is still valid in this callback, because the stream owns the cipher.
    const auto on_closed = [this, cipher = tls.get()] {
        if (!requires_tls_ && cipher != nullptr && cipher->is_server_plain()) {
            tls_key_.clear();
        }
        has_answered_ ? give_up(kStoreLost) : dial_later();
    };
    Stream& stream = stream_.emplace(
        loop_, std::move(*socket), [this](std::string_view bytes) { on_bytes(bytes); }, on_closed, std::move(tls));
    std::string handshake;
    wire::append_handshake(handshake);
    stream.send(std::move(handshake));
    stream.send(requests_);
    parser_ = {};
    parser_.expect(shape_);
}

void StoreClient::on_bytes(std::string_view bytes) {
    if (!done_) {
        return;
    }
    parser_.feed(bytes);
    const Result<std::optional<wire::Reply>> next = parser_.next();
    if (!next) {
        give_up(next.error().message);
    } else if (const std::optional<wire::Reply>& reply = *next) {
        has_answered_ = true;
        const auto* blob = std::get_if<wire::reply::Blob>(&*reply);
        std::exchange(done_, nullptr)(blob != nullptr ? blob->value.copy() : std::string());
    }
}

void StoreClient::give_up(const std::string& why) {
    stream_.reset();
    if (const Done done = std::exchange(done_, nullptr)) {
        done(fail(why));
    }
}

}  // namespace ddl::net
