// Both ends of the sessions between agents and the coordinator.
//
// AgentHub is the rendezvous port on the coordinator's host: it tells agent sessions from store clients by their first
// bytes and turns the former into peers. AgentLink is an agent's side: it resolves and dials the endpoint again and
// again until it is told to stop. Both only move messages; deciding is core's. Callbacks run on the loop's thread. A
// session counts as open, and anything is said on it, only after the handshake has found a key that both ends have.
// Until a connection has proved a secret key or has been welcomed, it counts among the port's Strangers.
// A session ends with its connection, unless it was made resumable (net/resuming_link.hpp).
#pragma once

#include <chrono>
#include <cstdint>
#include <functional>
#include <memory>
#include <string>
#include <vector>

#include "base/ids.hpp"
#include "base/result.hpp"
#include "base/time.hpp"
#include "net/loop.hpp"
#include "net/store_port.hpp"
#include "wire/agent_message.hpp"
#include "wire/handshake.hpp"

namespace ddl::net {

// Completes the sentence "refused a connection, whose agent" for an agent that lacks the job's token.
[[nodiscard]] std::string lacks_token(const wire::Keyring& keyring);

struct HubCallbacks {
    // The address is numeric, and v4-mapped forms are normalised. `kind` says which key the peer has proved.
    std::function<void(PeerId, std::string address, wire::KeyKind kind)> arrived;
    std::function<void(PeerId, wire::Message)> received;
    std::function<void(PeerId, std::string why)> gone;  // once per arrived peer; not after drop()
    // Takes the descriptor. A client older than 2.2 comes with the silent connections of its address: no first bytes.
    std::function<void(int fd, std::string first_bytes)> store_client;
    std::function<void(std::string)> warn{};  // optional: out of descriptors, agents that were refused
    std::function<void()> became_idle{};      // optional: the last of the sessions that were dropped has been closed
    // Optional: whether an address certainly belongs to no node of the job. Only such a one is throttled in a flood.
    std::function<bool(const std::string& address)> is_outside_job{};
};

class AgentHub {
public:
    // Listens on the port (dual-stack wildcard). Error names port and, where it can be found, the pid that has it.
    // `first_message_limit`: from a connection's first byte to its first whole message; the handshake has as long.
    [[nodiscard]] static Result<std::unique_ptr<AgentHub>> listen(
        Loop& loop, std::uint16_t port, HubCallbacks callbacks, std::shared_ptr<const wire::Keyring> keyring,
        Duration first_message_limit = std::chrono::seconds(10));
    ~AgentHub();

    // So many may connect at the same time, beside the few hundred connections that anybody may have.
    void expect(int agents, int store_clients = 0);

    // From now on the session outlives a connection that fails: the peer may resume it, and is not gone until it is
    // dropped or closes in order. Only for a peer that has a ResumingLink.
    void make_resumable(PeerId peer);

    [[nodiscard]] std::uint16_t port() const;
    [[nodiscard]] std::string own_address(PeerId peer) const;  // where it has reached this host, numeric
    void send(PeerId peer, const wire::Message& message);      // queued; dropped when the peer is gone
    void drop(PeerId peer);                                    // closes after what is queued has been sent
    // Drops the session, and counts it among the refused agents of its address. `fault` is as from lacks_token().
    void refuse(PeerId peer, const std::string& address, const std::string& fault);
    [[nodiscard]] bool idle() const;  // nothing queued on any session, dropped ones are closed

private:
    struct Impl;
    explicit AgentHub(std::unique_ptr<Impl> impl);
    std::unique_ptr<Impl> impl_;
};

struct LinkCallbacks {
    std::function<void(std::string own_address)> up;  // session open; numeric address of the own end
    std::function<void(wire::Message)> received;
    std::function<void(std::string why)> down;  // after up: the session ended; dialling goes on by itself
    // A try failed; called for the first and when the reason changes. nobody_listens: the last address refused it.
    std::function<void(std::string why, bool nobody_listens)> retrying;
    // Optional: an agent has answered, but has another token or another release. It may belong to another job.
    std::function<void(std::string why)> refused{};
};

struct LinkTarget {
    std::string host;
    std::uint16_t port = 0;

    friend bool operator==(const LinkTarget&, const LinkTarget&) = default;
};

class AgentLink {
public:
    // Starts dialling at once, one target after the other (at least one). Names are resolved anew for every try; all
    // addresses are tried; a pause follows when all targets have failed: 50 ms, doubled up to 1 s. A target that takes
    // the connection but says nothing an agent would say has failed, too. After a session in which one spoke, the first
    // try follows at once.
    AgentLink(Loop& loop, std::vector<LinkTarget> targets, LinkCallbacks callbacks,
              std::shared_ptr<const wire::Keyring> keyring, wire::Peer server = wire::Peer::kUnknown);
    ~AgentLink();

    void send(const wire::Message& message);  // dropped when there is no session
    void send_encoded(std::string frames);
    void look_further();  // ends the session, if there is one, and goes on with the next target
    // No more callbacks but `closed`: once what is queued has been sent and the peer has closed its end, too, or has
    // taken too long. Never if there is no session: idle() at once.
    void close_when_sent(std::function<void()> closed);
    // Of this session, and all later ones: a connection fails after a few silent seconds, and pauses stay short.
    void hurry();
    [[nodiscard]] bool has_failed() const;     // in `down`: as Connection::has_failed()
    [[nodiscard]] LinkTarget reached() const;  // the numeric address of this session
    [[nodiscard]] bool answered() const;       // an agent has, in this session
    [[nodiscard]] bool idle() const;
    [[nodiscard]] const LinkTarget& target() const;  // that the session is with, or that is tried

private:
    struct Impl;
    std::unique_ptr<Impl> impl_;
};

// Numeric addresses of a name, or an error from the resolver. Literals are answered without a thread; a name starts
// asio's resolver thread. `done` runs on the loop's thread, never from within this call.
void resolve(Loop& loop, const std::string& host, std::function<void(Result<std::vector<std::string>>)> done);
// The same where there is no loop yet: blocks for as long as the resolver does.
[[nodiscard]] Result<std::vector<std::string>> resolve_now(const std::string& host);

}  // namespace ddl::net
