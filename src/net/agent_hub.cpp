#include <sys/socket.h>

#include <algorithm>
#include <array>
#include <map>
#include <utility>

#include "net/agent_sessions.hpp"
#include "net/connection.hpp"
#include "net/hub_sessions.hpp"
#include "net/listener.hpp"
#include "net/refusals.hpp"
#include "net/silence.hpp"
#include "net/timer.hpp"
#include "os/clock.hpp"
#include "wire/first_bytes.hpp"
#include "wire/release.hpp"

namespace ddl::net {
namespace {

constexpr std::size_t kMaxUnsentBytes = 16U << 20U;  // per session
constexpr int kRanksPerAddress = 64;                 // scales the limit of silent connections
constexpr int kMaxAgentsWithSentinels = 256;         // each takes a second descriptor and a second handshake

constexpr std::size_t kMaxStrangers = 512;
constexpr std::size_t kConnectionsPerAgent = 3;          // its session, its sentinel, and a call in an election
constexpr std::size_t kMaxStrangersBytes = 32U << 20U;   // the largest status has half of that
constexpr std::size_t kBytesPerConnection = 16U << 10U;  // of a handshake and a hello

constexpr const char* kOfOtherRelease = "runs another release; install the same ddlaunch release on all nodes";

}  // namespace

std::string lacks_token(const wire::Keyring& keyring) {
    return "does not have this job's token, and was told: " + keyring.remedy();
}

struct AgentHub::Impl {
    // A connection of which is not known yet what it is.
    struct Newcomer {
        std::shared_ptr<Connection> connection;
        std::string address;
        std::string bytes;
        std::unique_ptr<Timer> limit;
        std::unique_ptr<wire::Handshake> handshake;
        PeerId peer{};  // if it is an agent's: of two sessions of one agent, the coordinator keeps the later
    };

    Loop& loop;
    std::shared_ptr<const wire::Keyring> keyring;
    Duration first_message_limit;
    std::shared_ptr<const HubCallbacks> callbacks;
    std::unique_ptr<Listener> listener;
    std::map<std::uint64_t, Newcomer> newcomers;  // oldest first
    HubSessions sessions;
    bool with_sentinels = true;
    SilentConnections silent{silent_limit(kRanksPerAddress)};
    std::shared_ptr<Strangers> strangers = std::make_shared<Strangers>();
    Refusals refusals;
    std::uint64_t last_newcomer = 0;
    std::uint32_t last_peer = 0;

    Impl(Loop& a_loop, HubCallbacks a_callbacks, std::shared_ptr<const wire::Keyring> the_keyring, Duration limit)
        : loop(a_loop),
          keyring(std::move(the_keyring)),
          first_message_limit(limit),
          callbacks(std::make_shared<const HubCallbacks>(std::move(a_callbacks))),
          sessions(a_loop, callbacks, limit) {
    }
    ~Impl();
    Impl(const Impl&) = delete;
    Impl& operator=(const Impl&) = delete;

    void accept(os::Fd fd, const std::string& address);
    [[nodiscard]] bool pass_on_rank(os::Fd& fd, const std::string& address);
    void drop_silent(const std::string& address);
    void sniff(std::uint64_t id, std::string_view bytes);
    void forget(std::uint64_t id);
    [[nodiscard]] std::vector<std::uint64_t> store_clients_of(const std::string& address);
    void hand_over(const std::vector<std::uint64_t>& ids);
    void limit_time(std::uint64_t id);
    void refuse_plain_session(std::uint64_t id);
    void begin_proof(std::uint64_t id);
    void prove(std::uint64_t id, std::string_view bytes);
    void refuse(std::uint64_t id, std::string last_words, const std::string& fault);
    void report_refusal(const std::string& address, const std::string& fault);
};

AgentHub::Impl::~Impl() {
    for (auto& [id, newcomer] : newcomers) {
        newcomer.connection->close();
    }
}

void AgentHub::Impl::accept(os::Fd fd, const std::string& address) {
    if (strangers->count_from(address) >= kRanksPerAddress) {
        listener->expect_flood();
        if (callbacks->is_outside_job && callbacks->is_outside_job(address) && !strangers->take_flood_turn(os::now())) {
            reset_on_close(fd.get());
            return;
        }
    }
    if (pass_on_rank(fd, address)) {
        return;
    }
    const std::uint64_t id = ++last_newcomer;
    auto connection = Connection::open(loop, std::move(fd), kMaxUnsentBytes);
    newcomers.emplace(id, Newcomer{connection, address, {}, nullptr, nullptr, PeerId{++last_peer}});
    connection->start({.received = [this, id](std::string_view bytes) { sniff(id, bytes); },
                       .closed =
                           [this, id](const std::string&) {
                               forget(id);
                           }});
    connection->count_among(strangers, address);
    silent.add(address, id);
    drop_silent(address);
}

// When many ranks connect together, most have spoken before they are accepted. They need no Connection.
bool AgentHub::Impl::pass_on_rank(os::Fd& fd, const std::string& address) {
    std::array<char, 512> bytes{};
    const ssize_t seen = ::recv(fd.get(), bytes.data(), bytes.size(), MSG_PEEK | MSG_DONTWAIT);
    const std::string_view first(bytes.data(), static_cast<std::size_t>(std::max<ssize_t>(seen, 0)));
    const wire::FirstBytes kind = wire::classify_first_bytes(first);
    const auto keep = callbacks;
    if ((kind != wire::FirstBytes::kStore && kind != wire::FirstBytes::kTls) ||
        (keep->is_outside_job && keep->is_outside_job(address))) {
        return false;
    }
    if (::recv(fd.get(), bytes.data(), first.size(), MSG_DONTWAIT) == seen) {
        keep->store_client(fd.release(), std::string(first));
    }
    return true;
}

void AgentHub::Impl::drop_silent(const std::string& address) {
    const auto has_input = [this](std::uint64_t id) {
        const auto found = newcomers.find(id);
        return found != newcomers.end() && found->second.connection->has_input();
    };
    while (const auto oldest = silent.excess(address, has_input)) {
        forget(*oldest);
    }
}

void AgentHub::Impl::forget(std::uint64_t id) {
    auto node = newcomers.extract(id);
    if (!node.empty()) {
        silent.spoke(node.mapped().address, id);
        node.mapped().connection->close();
    }
}

void AgentHub::Impl::sniff(std::uint64_t id, std::string_view bytes) {
    const auto found = newcomers.find(id);
    if (found == newcomers.end()) {
        return;
    }
    Newcomer& newcomer = found->second;
    if (newcomer.handshake != nullptr) {
        prove(id, bytes);
        return;
    }
    newcomer.bytes += bytes;
    silent.spoke(newcomer.address, id);
    switch (wire::classify_first_bytes(newcomer.bytes)) {
        case wire::FirstBytes::kNeedMore:
            limit_time(id);
            break;
        case wire::FirstBytes::kAgentSession:
            refuse_plain_session(id);
            break;
        case wire::FirstBytes::kProvenSession:
            begin_proof(id);
            break;
        case wire::FirstBytes::kStore:
        case wire::FirstBytes::kHttpStore:  // static: the workers' store is at this port
        case wire::FirstBytes::kTls:
            hand_over({id});
            break;
        case wire::FirstBytes::kOldStore:
            hand_over(store_clients_of(std::string(newcomer.address)));  // which may be dropped meanwhile
            break;
        case wire::FirstBytes::kUnknown:
            forget(id);
            break;
    }
}

void AgentHub::Impl::limit_time(std::uint64_t id) {
    std::unique_ptr<Timer>& limit = newcomers.at(id).limit;
    if (limit == nullptr) {
        limit = std::make_unique<Timer>(loop);
        limit->start(first_message_limit, [this, id] { forget(id); });
    }
}

// Only other releases open sessions without a handshake. An agent that gets `refused` exits, so one that has been in a
// round is merely disconnected: it is looking for its own coordinator, and its job goes on.
void AgentHub::Impl::refuse_plain_session(std::uint64_t id) {
    constexpr std::size_t kMaxHelloBytes = 64U << 10U;
    limit_time(id);
    const std::string& bytes = newcomers.at(id).bytes;
    wire::MessageReader reader;
    reader.feed(std::string_view(bytes).substr(wire::kSessionMagic.size()));
    const auto message = reader.next();
    if (message && !*message && bytes.size() < kMaxHelloBytes) {
        return;
    }
    if (!message || !*message) {
        forget(id);
        return;
    }
    const auto* hello = std::get_if<wire::Hello>(&**message);
    const bool is_newcomer =
        hello != nullptr ? !hello->knows_a_round() : std::holds_alternative<wire::ControlChunk>(**message);
    const wire::Refused refused{wire::release_mismatch("this node", "", "the job").line()};
    refuse(id, is_newcomer ? wire::encode(refused) : "", kOfOtherRelease);
}

void AgentHub::Impl::begin_proof(std::uint64_t id) {
    limit_time(id);
    Newcomer& newcomer = newcomers.at(id);
    newcomer.handshake = std::make_unique<wire::Handshake>(keyring);
    prove(id, std::string_view(newcomer.bytes).substr(wire::kProvenSessionMagic.size()));
}

void AgentHub::Impl::prove(std::uint64_t id, std::string_view bytes) {
    Newcomer& newcomer = newcomers.at(id);
    wire::HandshakeStep step = newcomer.handshake->receive(bytes);
    if (step.end == wire::HandshakeEnd::kNoHandshake) {
        forget(id);
        return;
    }
    if (step.end && *step.end != wire::HandshakeEnd::kProven) {
        const bool has_other_keys = *step.end == wire::HandshakeEnd::kNoCommonKey;
        refuse(id, std::move(step.reply), has_other_keys ? lacks_token(*keyring) : kOfOtherRelease);
        return;
    }
    newcomer.connection->send(std::move(step.reply));
    if (step.end) {
        const Newcomer agent = std::move(newcomers.extract(id).mapped());
        const wire::KeyKind kind = agent.handshake->kind();
        agent.connection->encrypt_with(agent.handshake->take_cipher());
        if (kind != wire::KeyKind::kMeeting && kind != wire::KeyKind::kPublic) {
            agent.connection->trust();
        }
        sessions.begin(agent.peer, agent.connection, agent.address, kind, agent.handshake->rest());
    }
}

// Of no concern to anybody but the people at both ends.
void AgentHub::Impl::refuse(std::uint64_t id, std::string last_words, const std::string& fault) {
    const Newcomer refused = std::move(newcomers.extract(id).mapped());
    refused.connection->send(std::move(last_words));
    refused.connection->close_when_sent();
    report_refusal(refused.address, fault);
}

void AgentHub::Impl::report_refusal(const std::string& address, const std::string& fault) {
    const auto line = refusals.count_agent(address, listener->port(), fault);
    if (line && callbacks->warn) {
        const auto keep = callbacks;
        keep->warn(*line);
    }
}

// All newcomers of an address but agents, oldest first. An old client is told from others by the silent connection that
// follows it, so the store must see those too, and in order. An agent that is caught in between dials again.
std::vector<std::uint64_t> AgentHub::Impl::store_clients_of(const std::string& address) {
    listener->accept_waiting();
    std::vector<std::uint64_t> ids;
    for (auto& [id, newcomer] : newcomers) {
        const bool agent = newcomer.bytes.empty()
                               ? newcomer.connection->next_byte() == wire::kSessionMagic.front()
                               : newcomer.bytes.front() == static_cast<char>(wire::kSessionMagic.front());
        if (newcomer.address == address && !agent) {
            ids.push_back(id);
        }
    }
    return ids;
}

void AgentHub::Impl::hand_over(const std::vector<std::uint64_t>& ids) {
    std::vector<std::pair<os::Fd, std::string>> clients;
    for (const std::uint64_t id : ids) {
        auto node = newcomers.extract(id);
        silent.spoke(node.mapped().address, id);
        clients.emplace_back(node.mapped().connection->release(), std::move(node.mapped().bytes));
    }
    const auto keep = callbacks;
    for (auto& [fd, bytes] : clients) {
        keep->store_client(fd.release(), std::move(bytes));
    }
}

Result<std::unique_ptr<AgentHub>> AgentHub::listen(Loop& loop, std::uint16_t port, HubCallbacks callbacks,
                                                   std::shared_ptr<const wire::Keyring> keyring,
                                                   Duration first_message_limit) {
    auto listener = Listener::bind(loop, Reach::kEverywhere, port, true);
    if (!listener.has_value()) {
        return unexpected(listener.error());
    }
    auto impl = std::make_unique<Impl>(loop, std::move(callbacks), std::move(keyring), first_message_limit);
    impl->listener = std::move(*listener);
    auto opened = impl->listener->open(
        {.accepted = [hub = impl.get()](os::Fd fd, const std::string& address) { hub->accept(std::move(fd), address); },
         .warn = impl->callbacks->warn});
    if (!opened.has_value()) {
        return unexpected(opened.error());
    }
    return std::unique_ptr<AgentHub>(new AgentHub(std::move(impl)));
}

AgentHub::AgentHub(std::unique_ptr<Impl> impl) : impl_(std::move(impl)) {
    expect(0);
}

AgentHub::~AgentHub() = default;

void AgentHub::expect(int agents, int store_clients) {
    const std::size_t descriptors = descriptor_limit();
    const std::size_t of_job =
        kConnectionsPerAgent * static_cast<std::size_t>(agents) + static_cast<std::size_t>(store_clients);
    const std::size_t connections =
        std::max(std::min(kMaxStrangers, descriptors / 4), std::min(of_job, descriptors / 2));
    impl_->strangers->set_limits(connections, kMaxStrangersBytes + kBytesPerConnection * connections);
    impl_->with_sentinels = agents <= kMaxAgentsWithSentinels;
}

std::uint16_t AgentHub::port() const {
    return impl_->listener->port();
}

std::string AgentHub::own_address(PeerId peer) const {
    return impl_->sessions.own_address(peer);
}

void AgentHub::make_resumable(PeerId peer) {
    impl_->sessions.make_resumable(peer, impl_->with_sentinels);
}

void AgentHub::send(PeerId peer, const wire::Message& message) {
    impl_->sessions.send(peer, message);
}

void AgentHub::drop(PeerId peer) {
    impl_->sessions.drop(peer);
}

void AgentHub::refuse(PeerId peer, const std::string& address, const std::string& fault) {
    drop(peer);
    if (!fault.empty()) {
        impl_->report_refusal(address, fault);
    }
}

bool AgentHub::idle() const {
    return impl_->sessions.idle();
}

}  // namespace ddl::net
