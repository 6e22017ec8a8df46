#include "net/hub_sessions.hpp"

#include <algorithm>
#include <chrono>
#include <utility>

#include "base/hex_digits.hpp"
#include "net/keys.hpp"
#include "os/clock.hpp"

namespace ddl::net {
namespace {

// How long a new session waits for its sentinel connection, and treats a reset as the peer's death meanwhile. A longer
// delay suggests a network outage, after which a live client resets the connection that it has given up.
constexpr auto kSentinelLimit = std::chrono::seconds(2);

std::string fresh_session_key() {
    constexpr std::size_t kKeyBytes = 16;
    return hex_digits(fresh_nonce().substr(0, kKeyBytes));
}

}  // namespace

HubSessions::HubSessions(Loop& loop, std::shared_ptr<const HubCallbacks> callbacks, Duration first_message_limit)
    : loop_(loop), callbacks_(std::move(callbacks)), first_message_limit_(first_message_limit) {
}

HubSessions::~HubSessions() {
    while (!sessions_.empty()) {
        if (const auto connection = remove(sessions_.begin()->first)) {
            connection->close();
        }
    }
}

void HubSessions::begin(PeerId peer, const std::shared_ptr<Connection>& connection, const std::string& address,
                        wire::KeyKind kind, std::string_view first_bytes) {
    const auto session = std::make_shared<Session>();
    session->limit = std::make_unique<Timer>(loop_);
    session->limit->start(first_message_limit_, [this, peer] { lose(peer, "sent no message after it had connected"); });
    sessions_.emplace(peer, session);
    attach(peer, *session, connection);
    const auto keep = callbacks_;
    keep->arrived(peer, address, kind);
    if (session->live) {
        read(peer, first_bytes);
    }
}

void HubSessions::attach(PeerId peer, Session& session, std::shared_ptr<Connection> connection) {
    connection->replace_callbacks({.received = [this, peer](std::string_view bytes) { read(peer, bytes); },
                                   .closed =
                                       [this, peer](const std::string& why) {
                                           on_closed(peer, why);
                                       }});
    session.connection = std::move(connection);
    session.reader = {};
}

void HubSessions::read(PeerId peer, std::string_view bytes) {
    const auto found = sessions_.find(peer);
    if (found == sessions_.end()) {
        return;
    }
    const auto session = found->second;
    const auto keep = callbacks_;
    session->reader.feed(bytes);
    while (session->live) {
        auto message = session->reader.next();
        if (!message.has_value()) {
            lose(peer, "sent an invalid message: " + message.error().message);
            return;
        }
        if (!message->has_value()) {
            return;
        }
        const bool is_first = std::exchange(session->limit, nullptr) != nullptr;
        if (const auto* resume = std::get_if<wire::Resume>(&**message); resume != nullptr && is_first) {
            on_resume(peer, *resume);
        } else if (resume != nullptr) {
            session->log.acknowledge(resume->received);
            if (resume->sentinel) {
                session->awaits_sentinel_until = {};
            }
        } else {
            if (session->log.on_received() && !session->key.empty()) {
                session->connection->send(wire::encode(wire::Resume{"", session->log.received()}));
            }
            keep->received(peer, std::move(**message));
        }
    }
}

void HubSessions::on_closed(PeerId peer, const std::string& why) {
    Session& session = *sessions_.at(peer);
    const bool awaits_sentinel = os::now() < session.awaits_sentinel_until;
    if (session.connection->has_failed() && !session.key.empty() && !session.peer_closed && !awaits_sentinel) {
        session.connection.reset();
    } else {
        lose(peer, why);
    }
}

// Handles a new connection that asks to continue a session or to become its sentinel. `stand_in` is the temporary id
// under which the owner has been told of that connection, and is reported as gone here.
void HubSessions::on_resume(PeerId stand_in, const wire::Resume& resume) {
    const auto keep = callbacks_;
    const std::weak_ptr<bool> still = alive_;
    std::shared_ptr<Connection> connection = remove(stand_in);
    keep->gone(stand_in, "it continues another session");
    const auto known = still.expired() ? std::nullopt : std::optional(by_key_.find(resume.key));
    if (!known || *known == by_key_.end()) {
        connection->send(wire::encode(wire::Refused{"no such session"}));
        connection->close_when_sent();
        return;
    }
    const PeerId peer = (*known)->second;
    connection->trust();
    if (resume.sentinel) {
        attach_sentinel(peer, *sessions_.at(peer), std::move(connection));
    } else {
        resume_session(peer, *sessions_.at(peer), std::move(connection), resume.received);
    }
}

void HubSessions::resume_session(PeerId peer, Session& session, std::shared_ptr<Connection> connection,
                                 std::uint64_t received) {
    // An impossible count of received messages means that this request is stale: a later attempt has overtaken it.
    if (!session.log.acknowledge(received)) {
        connection->abort();
        return;
    }
    if (session.connection) {
        session.connection->abort();
    }
    attach(peer, session, std::move(connection));
    // Stop waiting for the sentinel's confirmation, which may have been lost with the old connection.
    session.awaits_sentinel_until = {};
    if (std::optional<std::string> missed = session.log.unacknowledged()) {
        session.connection->send(wire::encode(wire::Resume{session.key, session.log.received()}) + *missed);
    } else {
        lose(peer, "messages were lost with a connection");
    }
}

void HubSessions::attach_sentinel(PeerId peer, Session& session, std::shared_ptr<Connection> connection) {
    if (session.sentinel) {
        session.sentinel->abort();
    }
    const auto closed = [this, peer](const std::string& why) {
        Session& watched = *sessions_.at(peer);
        watched.peer_closed = !std::exchange(watched.sentinel, nullptr)->has_failed();
        if (watched.peer_closed && !watched.connection) {
            lose(peer, why);
        }
    };
    connection->replace_callbacks({.received = [](std::string_view /*bytes*/) {}, .closed = closed});
    connection->send(wire::encode(wire::Resume{session.key, 0, true}));
    session.sentinel = std::move(connection);
}

void HubSessions::make_resumable(PeerId peer, bool with_sentinel) {
    const auto found = sessions_.find(peer);
    if (found == sessions_.end() || !found->second->key.empty()) {
        return;
    }
    Session& session = *found->second;
    session.connection->trust();
    session.key = fresh_session_key();
    session.awaits_sentinel_until = with_sentinel ? os::now() + kSentinelLimit : Instant{};
    by_key_[session.key] = peer;
    session.connection->send(wire::encode(wire::Resume{session.key, session.log.received(), with_sentinel}));
}

void HubSessions::send(PeerId peer, const wire::Message& message) {
    const auto found = sessions_.find(peer);
    if (found == sessions_.end()) {
        return;
    }
    Session& session = *found->second;
    std::string frame = wire::encode(message);
    session.log.on_sent(frame);
    if (session.key.empty()) {
        session.log.forget_sent();
    }
    if (session.connection) {
        session.connection->send(std::move(frame));
    }
}

void HubSessions::drop(PeerId peer) {
    if (const auto connection = remove(peer)) {
        let_go(connection);
    }
}

// Removes the session, and closes its sentinel. Returns its main connection, or null if it has none.
std::shared_ptr<Connection> HubSessions::remove(PeerId peer) {
    auto node = sessions_.extract(peer);
    if (node.empty()) {
        return nullptr;
    }
    Session& session = *node.mapped();
    session.live = false;
    session.limit.reset();
    by_key_.erase(session.key);
    if (session.sentinel) {
        session.sentinel->close();
    }
    return session.connection;
}

void HubSessions::lose(PeerId peer, const std::string& why) {
    if (!sessions_.contains(peer)) {
        return;
    }
    if (const auto connection = remove(peer)) {
        connection->close();
    }
    const auto keep = callbacks_;
    keep->gone(peer, why);
}

void HubSessions::let_go(const std::shared_ptr<Connection>& connection) {
    connection->close_when_sent([this, still = std::weak_ptr(alive_)] {
        if (!still.expired() && --lingering_ == 0 && callbacks_->became_idle && idle()) {
            const auto keep = callbacks_;
            keep->became_idle();
        }
    });
    lingering_ += connection->is_open() ? 1U : 0U;
}

std::string HubSessions::own_address(PeerId peer) const {
    const auto found = sessions_.find(peer);
    return found == sessions_.end() || !found->second->connection ? ""
                                                                  : net::own_address(found->second->connection->fd());
}

bool HubSessions::idle() const {
    const auto sent = [](const auto& entry) {
        return !entry.second->connection || entry.second->connection->unsent() == 0;
    };
    return lingering_ == 0 && std::all_of(sessions_.begin(), sessions_.end(), sent);
}

}  // namespace ddl::net
