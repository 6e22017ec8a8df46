// ResumingLink is an agent's link to its coordinator. It wraps an AgentLink, and keeps the session alive when a TCP
// connection fails.
//
// Once the server has made the session resumable (AgentHub::make_resumable), the link reconnects to the same address
// after a reset or a timeout. Both ends then resend what the other has missed, so the owner gets each message exactly
// once and in order. The link keeps reconnecting until the owner gives up on the session.
//
// An orderly close (FIN) ends the session, because only the peer or its kernel sends one. But a process that dies with
// unread input causes a reset, which looks like a network fault. So the link opens a second connection, the sentinel,
// which carries no messages and therefore always closes in an orderly way. Until the server has answered on the
// sentinel or has resumed the session, a refused reconnection is taken as the sign that the server has died.
#pragma once

#include <functional>
#include <memory>
#include <optional>
#include <string>
#include <vector>

#include "net/agent_sessions.hpp"
#include "wire/session_log.hpp"

namespace ddl::net {

class ResumingLink {
public:
    // The parameters are those of AgentLink, except for `interrupted`. That callback is called when a connection has
    // failed and the link starts to resume the session.
    ResumingLink(Loop& loop, std::vector<LinkTarget> targets, LinkCallbacks callbacks,
                 std::function<void(std::string why)> interrupted, std::shared_ptr<const wire::Keyring> keyring);
    ResumingLink(const ResumingLink&) = delete;
    ResumingLink& operator=(const ResumingLink&) = delete;
    ~ResumingLink() = default;

    // These methods work like those of AgentLink. While the session is interrupted, send() queues the messages. They
    // are lost if the session ends before it is resumed.
    void send(const wire::Message& message);
    void look_further();
    void close_when_sent(std::function<void()> closed);
    [[nodiscard]] bool idle() const;
    [[nodiscard]] const LinkTarget& target() const;

private:
    struct Session {
        wire::SessionLog log;
        // The key that the server has issued for resuming this session. If it is empty, the session cannot be resumed.
        std::string key;
        std::size_t target = 0;
        LinkTarget server;
        bool interrupted = false;
        // Whether the server has closed the sentinel. Messages may still arrive on the main connection.
        bool server_closed = false;
        bool awaits_sentinel = false;
        std::unique_ptr<AgentLink> sentinel;
    };

    void dial(std::size_t first_target = 0);
    void on_message(wire::Message message);
    void on_resume(const wire::Resume& resume);
    void on_down(const std::string& why);
    void redial();
    void open_sentinel();
    void on_server_closed();
    void end_session(const std::string& why);

    Loop& loop_;
    std::vector<LinkTarget> targets_;
    std::shared_ptr<const LinkCallbacks> callbacks_;
    std::function<void(std::string)> interrupted_;
    std::shared_ptr<const wire::Keyring> keyring_;
    std::unique_ptr<AgentLink> link_;
    std::optional<Session> session_;
};

}  // namespace ddl::net
