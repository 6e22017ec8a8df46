// HubSessions manages the sessions of the agents that are connected to this agent's port. It passes their messages on,
// and moves a session to a new connection when the old one has failed.
//
// AgentHub owns it, and hands it each connection that has turned out to come from an agent. A connection whose first
// message is wire::Resume starts no new session. It either continues an existing session, or becomes that session's
// sentinel: an idle second connection that reveals the peer's death (net/resuming_link.hpp). An interrupted session has
// no timeout here, because the coordinator drops a peer that stays silent.
#pragma once

#include <cstddef>
#include <memory>
#include <optional>
#include <string>
#include <string_view>
#include <unordered_map>

#include "net/agent_sessions.hpp"
#include "net/connection.hpp"
#include "net/timer.hpp"
#include "wire/session_log.hpp"

namespace ddl::net {

class HubSessions {
public:
    HubSessions(Loop& loop, std::shared_ptr<const HubCallbacks> callbacks, Duration first_message_limit);
    HubSessions(const HubSessions&) = delete;
    HubSessions& operator=(const HubSessions&) = delete;
    ~HubSessions();

    void begin(PeerId peer, const std::shared_ptr<Connection>& connection, const std::string& address,
               wire::KeyKind kind, std::string_view first_bytes);

    // AgentHub forwards its methods of the same names to these. They are documented there.
    void make_resumable(PeerId peer, bool with_sentinel);
    void send(PeerId peer, const wire::Message& message);
    void drop(PeerId peer);
    [[nodiscard]] std::string own_address(PeerId peer) const;
    [[nodiscard]] bool idle() const;

private:
    struct Session {
        // The connection is null while the session is interrupted, that is, waiting for the peer to reconnect.
        std::shared_ptr<Connection> connection;
        wire::MessageReader reader;
        // This timer ends the session if the peer sends no first message in time. It is null after that message.
        std::unique_ptr<Timer> limit;
        // This becomes false when the session is removed, which a callback may do while read() still uses the session.
        bool live = true;
        wire::SessionLog log;
        // The key with which the peer can resume the session. If it is empty, the session ends with its connection.
        std::string key;
        std::shared_ptr<Connection> sentinel;
        // Until this time, a reset of the connection ends the session. The sentinel is not yet confirmed, so a reset
        // may be the only sign that the peer has died.
        Instant awaits_sentinel_until{};
        // Whether the peer has closed the sentinel. Messages may still arrive on the main connection.
        bool peer_closed = false;
    };

    void attach(PeerId peer, Session& session, std::shared_ptr<Connection> connection);
    void read(PeerId peer, std::string_view bytes);
    void on_closed(PeerId peer, const std::string& why);
    void on_resume(PeerId stand_in, const wire::Resume& resume);
    void resume_session(PeerId peer, Session& session, std::shared_ptr<Connection> connection, std::uint64_t received);
    void attach_sentinel(PeerId peer, Session& session, std::shared_ptr<Connection> connection);
    std::shared_ptr<Connection> remove(PeerId peer);
    void lose(PeerId peer, const std::string& why);
    void let_go(const std::shared_ptr<Connection>& connection);

    Loop& loop_;
    std::shared_ptr<const HubCallbacks> callbacks_;
    Duration first_message_limit_;
    std::unordered_map<PeerId, std::shared_ptr<Session>> sessions_;
    std::unordered_map<std::string, PeerId> by_key_;
    // The number of dropped sessions whose connections are not closed yet.
    std::size_t lingering_ = 0;
    // Callbacks hold a weak pointer to this token, because the connections of dropped sessions may outlive this object.
    std::shared_ptr<bool> alive_ = std::make_shared<bool>(true);
};

}  // namespace ddl::net
