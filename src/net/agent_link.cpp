#include <algorithm>
#include <chrono>
#include <utility>

#include "base/text.hpp"
#include "net/agent_sessions.hpp"
#include "net/connection.hpp"
#include "net/connector.hpp"
#include "net/timer.hpp"
#include "wire/first_bytes.hpp"
#include "wire/release.hpp"

namespace ddl::net {
namespace {

// Nodes that start together often dial a moment before the endpoint listens, so the first few tries follow quickly.
constexpr auto kQuickPause = std::chrono::milliseconds(5);
constexpr int kQuickTries = 10;
constexpr auto kFirstPause = std::chrono::milliseconds(50);
constexpr auto kLongestPause = std::chrono::milliseconds(1000);
constexpr auto kLongestHurriedPause = std::chrono::milliseconds(250);
// TCP doubles its pauses, so after an outage of 30 s it may take 20 more to try again. A new connection is faster.
constexpr auto kHurriedSilenceLimit = std::chrono::seconds(3);
constexpr auto kConnectLimit = std::chrono::seconds(2);  // a host that drops packets must not hold up the next try
constexpr auto kProofLimit = std::chrono::seconds(10);
constexpr std::size_t kMaxUnsentLinkBytes = 16U << 20U;
constexpr std::size_t kStrangersWords = 64;

}  // namespace

struct AgentLink::Impl {
    Loop& loop;
    std::vector<LinkTarget> targets;
    std::size_t target = 0;
    std::string failures;  // of the targets before this one, in this round of tries
    std::shared_ptr<const LinkCallbacks> callbacks;
    Timer pause;
    Duration next_pause = kFirstPause;
    int quick_tries_left = kQuickTries;
    std::string last_reason;
    std::vector<std::string> addresses;  // of this try
    std::size_t next_address = 0;
    std::vector<std::string> reasons;  // why each address failed
    std::unique_ptr<Connector> connector;
    std::shared_ptr<Connection> connection;
    std::shared_ptr<const wire::Keyring> keyring;
    wire::Peer server;
    std::unique_ptr<wire::Handshake> handshake;  // until the session is open
    Timer proof_limit;
    wire::MessageReader reader;
    bool spoke = false;       // an agent, in this session
    std::string first_bytes;  // of this session, until one has spoken
    bool closing = false;
    bool hurried = false;
    bool failed = false;  // the last connection
    // Expires with this object: answers of the resolver and loops over messages look at it.
    std::shared_ptr<bool> alive = std::make_shared<bool>(true);

    Impl(Loop& a_loop, std::vector<LinkTarget> the_targets, LinkCallbacks a_callbacks,
         std::shared_ptr<const wire::Keyring> the_keyring, wire::Peer the_server)
        : loop(a_loop),
          targets(std::move(the_targets)),
          callbacks(std::make_shared<const LinkCallbacks>(std::move(a_callbacks))),
          pause(a_loop),
          keyring(std::move(the_keyring)),
          server(the_server),
          proof_limit(a_loop) {
    }
    ~Impl();
    Impl(const Impl&) = delete;
    Impl& operator=(const Impl&) = delete;

    void begin_try();
    void resolved(Result<std::vector<std::string>> result);
    void try_next_address(bool last_refused = false);
    void connected(os::Fd fd);
    void prove(std::string_view bytes);
    void open();
    void unproven(const std::string& why);
    void refused(const std::string& why);
    void on_key_refused(const wire::KeyRefused& refusal);
    void read(std::string_view bytes);
    void lost(const std::string& why);
    void no_agent();
    void try_failed(const std::string& why, bool nobody_listens = false);
    void pause_then_try();
    [[nodiscard]] const std::string& host() const {
        return targets[target].host;
    }
    [[nodiscard]] std::string no_answer() const {
        return target_text() + ": connected, but no answer (is it ddlaunch that listens there, and does it run?)";
    }
    [[nodiscard]] std::string stranger() const {
        return (targets.size() > 1 ? target_text() + ": " : "") + wire::describe_stranger(first_bytes);
    }
    [[nodiscard]] std::string needs_token(const std::string& remedy) const {
        return "the job at " + target_text() + " admits only nodes and commands with its token; if it is your job, " +
               printable(remedy);
    }
    [[nodiscard]] std::string target_text() const {
        return host_and_port(targets[target].host, targets[target].port);
    }
};

AgentLink::Impl::~Impl() {
    if (connection != nullptr && !closing) {
        connection->close();
    }
}

void AgentLink::Impl::begin_try() {
    resolve(loop, host(), [this, still = std::weak_ptr(alive)](Result<std::vector<std::string>> result) {
        if (!still.expired() && !closing) {
            resolved(std::move(result));
        }
    });
}

void AgentLink::Impl::resolved(Result<std::vector<std::string>> result) {
    if (!result.has_value()) {
        try_failed(result.error().message);
        return;
    }
    addresses = std::move(*result);
    next_address = 0;
    reasons.clear();
    try_next_address();
}

void AgentLink::Impl::try_next_address(bool last_refused) {
    if (next_address >= addresses.size()) {
        try_failed("cannot connect to " + target_text() + ": " + join(reasons, "; "), last_refused);
        return;
    }
    const std::string address = addresses[next_address++];
    connector =
        std::make_unique<Connector>(loop, address, targets[target].port, kConnectLimit, [this, address](Connected fd) {
            const auto finished = std::move(connector);
            if (fd.has_value()) {
                connected(std::move(*fd));
                return;
            }
            reasons.push_back(address == host() ? fd.error().message() : address + ": " + fd.error().message());
            try_next_address(fd.error() == std::errc::connection_refused);
        });
}

void AgentLink::Impl::connected(os::Fd fd) {
    reader = {};
    spoke = false;
    first_bytes.clear();
    if (hurried) {
        tune_socket(fd.get(), kHurriedSilenceLimit);
    }
    connection = Connection::open(loop, std::move(fd), kMaxUnsentLinkBytes);
    connection->start({.received = [this](std::string_view bytes) { read(bytes); },
                       .closed =
                           [this](const std::string& why) {
                               lost(why);
                           }});
    handshake = std::make_unique<wire::Handshake>(keyring, server);
    connection->send(handshake->greeting());
    proof_limit.start(kProofLimit, [this] { unproven(no_answer()); });
}

void AgentLink::Impl::open() {
    last_reason.clear();
    const std::string own = own_address(connection->fd());
    const auto keep = callbacks;
    keep->up(own);
}

void AgentLink::Impl::prove(std::string_view bytes) {
    wire::HandshakeStep step = handshake->receive(bytes);
    connection->send(std::move(step.reply));
    if (step.end == wire::HandshakeEnd::kNoCommonKey) {
        refused(needs_token(handshake->remedy()));
    } else if (step.end == wire::HandshakeEnd::kOtherRelease) {
        refused(wire::release_mismatch("the agent at " + target_text(), "", "this node").line());
    } else if (step.end == wire::HandshakeEnd::kNoHandshake) {
        unproven(stranger());
    } else if (step.end) {
        proof_limit.cancel();
        first_bytes.clear();
        const std::weak_ptr<bool> still = alive;
        const auto done = std::move(handshake);
        const auto session = connection;
        session->encrypt_with(done->take_cipher());
        open();
        if (!still.expired() && session == connection) {
            read(done->rest());
        }
    }
}

void AgentLink::Impl::refused(const std::string& why) {
    const std::weak_ptr<bool> still = alive;
    const auto keep = callbacks;
    unproven(why);
    if (!still.expired() && keep->refused) {
        keep->refused(why);
    }
}

// The session was open, so its owner must first hear that it has ended. An owner that was redirected here then gives up
// this link, and must still hear of the refusal.
void AgentLink::Impl::on_key_refused(const wire::KeyRefused& refusal) {
    const std::string why = refusal.may_retry ? "the job at " + target_text() + " still has a node in this node's place"
                                              : needs_token(refusal.remedy);
    const std::weak_ptr<bool> still = alive;
    const auto keep = callbacks;
    std::exchange(connection, nullptr)->close();
    keep->down(why);
    if (!still.expired() && !closing) {
        try_failed(why);
    }
    if (!refusal.may_retry && keep->refused) {
        keep->refused(why);
    }
}

// Nobody has heard of this session yet.
void AgentLink::Impl::unproven(const std::string& why) {
    proof_limit.cancel();
    handshake.reset();
    if (connection != nullptr) {
        std::exchange(connection, nullptr)->close();
    }
    try_failed(why);
}

void AgentLink::Impl::read(std::string_view bytes) {
    if (!spoke) {
        first_bytes += bytes.substr(0, kStrangersWords - std::min(first_bytes.size(), kStrangersWords));
    }
    if (handshake != nullptr) {
        prove(bytes);
        return;
    }
    const auto keep = callbacks;
    const auto session = connection;
    const std::weak_ptr<bool> still = alive;
    reader.feed(bytes);
    while (!still.expired() && !closing && session == connection) {
        auto message = reader.next();
        if (!message.has_value()) {
            connection->close();
            lost(target_text() + " sent an invalid message: " + message.error().message);
            return;
        }
        if (!message->has_value()) {
            return;
        }
        if (const auto* refusal = std::get_if<wire::KeyRefused>(&**message)) {
            on_key_refused(*refusal);
            return;
        }
        spoke = true;
        if (!std::holds_alternative<wire::Refused>(**message)) {
            next_pause = {};  // only a coordinator that speaks is worth hurrying for
        }
        keep->received(std::move(**message));
    }
}

void AgentLink::Impl::lost(const std::string& why) {
    if (handshake != nullptr) {
        unproven(stranger());
        return;
    }
    failed = connection->has_failed();
    connection.reset();
    if (!spoke) {
        no_agent();
        return;
    }
    failures.clear();
    target = 0;
    pause_then_try();
    const auto keep = callbacks;
    keep->down(why);
}

void AgentLink::Impl::no_agent() {
    const std::string why = stranger();
    const auto keep = callbacks;
    const std::weak_ptr<bool> still = alive;
    keep->down(why);
    if (!still.expired() && !closing) {
        try_failed(why);
    }
}

void AgentLink::Impl::try_failed(const std::string& why, bool nobody_listens) {
    failures += (failures.empty() ? "" : "; ") + why;
    target = (target + 1) % targets.size();
    if (target != 0) {
        begin_try();
        return;
    }
    const std::string all = std::exchange(failures, "");
    if (nobody_listens && quick_tries_left > 0) {
        --quick_tries_left;
        pause.start(kQuickPause, [this] { begin_try(); });
    } else {
        pause_then_try();
    }
    if (all != last_reason) {
        last_reason = all;
        const auto keep = callbacks;
        keep->retrying(all, nobody_listens);
    }
}

void AgentLink::Impl::pause_then_try() {
    pause.start(next_pause, [this] { begin_try(); });
    next_pause = std::clamp<Duration>(next_pause * 2, kFirstPause, hurried ? kLongestHurriedPause : kLongestPause);
}

AgentLink::AgentLink(Loop& loop, std::vector<LinkTarget> targets, LinkCallbacks callbacks,
                     std::shared_ptr<const wire::Keyring> keyring, wire::Peer server)
    : impl_(std::make_unique<Impl>(loop, std::move(targets), std::move(callbacks), std::move(keyring), server)) {
    impl_->begin_try();
}

AgentLink::~AgentLink() = default;

void AgentLink::send(const wire::Message& message) {
    send_encoded(wire::encode(message));
}

void AgentLink::send_encoded(std::string frames) {
    if (impl_->connection != nullptr && impl_->handshake == nullptr) {
        impl_->connection->send(std::move(frames));
    }
}

void AgentLink::hurry() {
    impl_->hurried = true;
    if (impl_->connection != nullptr) {
        tune_socket(impl_->connection->fd(), kHurriedSilenceLimit);
    }
}

bool AgentLink::has_failed() const {
    return impl_->failed;
}

LinkTarget AgentLink::reached() const {
    return {impl_->addresses.at(impl_->next_address - 1), target().port};
}

void AgentLink::look_further() {
    if (impl_->connection == nullptr || impl_->handshake != nullptr) {
        return;  // it looks already
    }
    impl_->connection->close_when_sent();
    impl_->connection.reset();
    if (impl_->spoke) {
        impl_->failures.clear();
        impl_->target = (impl_->target + 1) % impl_->targets.size();
        impl_->pause_then_try();
    } else {
        impl_->try_failed(impl_->no_answer());
    }
}

void AgentLink::close_when_sent(std::function<void()> closed) {
    impl_->closing = true;
    impl_->pause.cancel();
    impl_->proof_limit.cancel();
    impl_->connector.reset();
    if (impl_->connection != nullptr) {
        impl_->connection->close_when_sent(std::move(closed));
    }
}

const LinkTarget& AgentLink::target() const {
    return impl_->targets[impl_->target];
}

bool AgentLink::answered() const {
    return impl_->spoke;
}

bool AgentLink::idle() const {
    const auto& connection = impl_->connection;
    return connection == nullptr || !connection->is_open() || (!impl_->closing && connection->unsent() == 0);
}

}  // namespace ddl::net
