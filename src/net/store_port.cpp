#include "net/store_port.hpp"

#include <sys/socket.h>

#include <new>
#include <optional>
#include <set>
#include <unordered_map>
#include <utility>

#include "core/store/store_session.hpp"
#include "net/address.hpp"
#include "net/connection.hpp"
#include "net/listener.hpp"
#include "net/refusals.hpp"
#include "net/silence.hpp"
#include "net/timer.hpp"
#include "os/clock.hpp"
#include "wire/first_bytes.hpp"

namespace ddl::net {
namespace {

using core::ConnectionId;

std::uint64_t number(ConnectionId id) {
    return static_cast<std::uint64_t>(id);
}

}  // namespace

struct StorePort::Impl {
    struct Client {
        std::shared_ptr<Connection> connection;
        std::string address;
        bool spoke = false;
        bool member = false;             // of the allow-list, not only let in because everybody is
        std::string first_bytes{};       // of a stranger, until they tell what it is
        std::unique_ptr<Timer> limit{};  // for those
        bool draining = false;           // a call of drained() is posted
    };

    // What was allowed by serve(); none: not serving.
    struct Service {
        bool any = false;
        AddressSet members;
        SilentConnections silent;
        std::set<std::string> visitors{};
    };

    Impl(Loop& a_loop, StoreOptions a_options, core::OldRelease compat)
        : loop(a_loop), options(std::move(a_options)), sessions(compat, {.machine = options.memory_limit}) {
    }
    ~Impl();
    Impl(const Impl&) = delete;
    Impl& operator=(const Impl&) = delete;

    [[nodiscard]] std::uint16_t port() const {
        return listener != nullptr ? listener->port() : options.port;
    }
    void admit(os::Fd fd, const std::string& address, std::string_view first_bytes);
    void begin(ConnectionId id, std::string_view first_bytes);
    void read(ConnectionId id, std::string_view bytes);
    void watch_stranger(ConnectionId id, Client& client, std::string_view bytes);
    void ended(ConnectionId id);
    void drop(ConnectionId id);
    void drop_silent(const std::string& address);
    void perform(core::StoreReaction reaction);
    void go_on(ConnectionId id);
    void post_drained(ConnectionId id);
    void drained(ConnectionId id);
    void close_all();
    template <class React>
    void perform_for(ConnectionId id, const React& react);
    void tell_end(ConnectionId id, const std::string& why);
    void tell(const std::string& note);
    void warn(const std::string& line) const;

    Loop& loop;
    StoreOptions options;
    core::StoreSessions sessions;
    std::unique_ptr<Listener> listener;
    std::optional<Service> service;
    std::unordered_map<ConnectionId, Client> clients;
    std::uint64_t last_id = 0;
    Refusals refusals;
    std::set<std::string> noted;
    std::shared_ptr<bool> alive = std::make_shared<bool>(true);  // for posted calls
};

StorePort::Impl::~Impl() {
    close_all();
}

void StorePort::Impl::close_all() {
    for (auto& [id, client] : clients) {
        client.connection->close();
    }
    clients.clear();
}

void StorePort::Impl::warn(const std::string& line) const {
    if (options.warn) {
        options.warn(line);
    }
}

void StorePort::Impl::admit(os::Fd fd, const std::string& address, std::string_view first_bytes) {
    if (!service.has_value() || address.empty()) {
        return;
    }
    const bool member = service->members.contains(address);
    if (!member && !service->any) {
        if (const auto line = refusals.count(address, port())) {
            warn(*line);
        }
        return;
    }
    const ConnectionId id{++last_id};
    auto connection = Connection::open(loop, std::move(fd), core::kMaxUnsentBytes);
    clients.emplace(id, Client{.connection = connection, .address = address, .member = member});
    sessions.opened(id, address, os::now());
    service->silent.add(address, number(id));
    service->visitors.insert(address);
    begin(id, first_bytes);
    if (first_bytes.empty()) {
        drop_silent(address);
    }
}

void StorePort::Impl::begin(ConnectionId id, std::string_view first_bytes) {
    const auto connection = clients.at(id).connection;
    connection->start({.received = [this, id](std::string_view bytes) { read(id, bytes); },
                       .closed = [this, id](const std::string&) { ended(id); },
                       .sent =
                           [this, id] {
                               drained(id);
                           }});
    if (!first_bytes.empty()) {
        read(id, first_bytes);
    }
}

void StorePort::Impl::read(ConnectionId id, std::string_view bytes) {
    if (!clients.contains(id)) {
        return;
    }
    Client& client = clients.at(id);
    if (!client.spoke) {
        // An old client opens a second, silent connection before it speaks; that one must be known by now.
        client.spoke = true;
        service->silent.spoke(client.address, number(id));
        if (listener != nullptr) {
            listener->accept_waiting();
        }
    }
    if (!client.member) {
        watch_stranger(id, client, bytes);
    }
    perform_for(id, [&] { return sessions.received(id, bytes); });
    go_on(id);
}

// The machine may have less memory than the store may use: that is one client's loss, not the job's.
template <class React>
void StorePort::Impl::perform_for(ConnectionId id, const React& react) {
    try {
        perform(react());
    } catch (const std::bad_alloc&) {
        tell_end(id, "there is no memory for its request");
        drop(id);
    }
}

void StorePort::Impl::tell_end(ConnectionId id, const std::string& why) {
    const auto found = clients.find(id);
    if (found != clients.end()) {
        tell("the store at port " + std::to_string(port()) + " closed a connection of " + found->second.address + ": " +
             why);
    }
}

// Whoever is let in only because everybody is must say soon what it is.
void StorePort::Impl::watch_stranger(ConnectionId id, Client& client, std::string_view bytes) {
    if (client.first_bytes.size() >= wire::kFirstBytesMax) {
        return;
    }
    client.first_bytes += bytes.substr(0, wire::kFirstBytesMax);
    if (wire::classify_first_bytes(client.first_bytes) != wire::FirstBytes::kNeedMore) {
        client.first_bytes.resize(wire::kFirstBytesMax);
        client.limit.reset();
    } else if (client.limit == nullptr) {
        client.limit = std::make_unique<Timer>(loop);
        client.limit->start(options.handshake_limit, [this, id] { drop(id); });
    }
}

void StorePort::Impl::ended(ConnectionId id) {
    const auto node = clients.extract(id);
    if (!node.empty()) {
        service->silent.spoke(node.mapped().address, number(id));
        sessions.closed(id);
    }
}

void StorePort::Impl::drop(ConnectionId id) {
    const auto found = clients.find(id);
    if (found != clients.end()) {
        found->second.connection->close();
        ended(id);
    }
}

void StorePort::Impl::drop_silent(const std::string& address) {
    const auto has_input = [this](std::uint64_t id) {
        const auto found = clients.find(ConnectionId{id});
        return found != clients.end() && found->second.connection->has_input();
    };
    while (const auto oldest = service->silent.excess(address, has_input)) {
        drop(ConnectionId{*oldest});
    }
}

void StorePort::Impl::perform(core::StoreReaction reaction) {
    for (core::StoreOutput& output : reaction.outputs) {
        const auto found = clients.find(output.connection);
        if (found == clients.end()) {
            continue;
        }
        const auto connection = found->second.connection;
        connection->send(output.bytes.take());
        if (output.close) {
            if (output.worth_telling) {
                tell_end(output.connection, output.why);
            }
            service->silent.spoke(found->second.address, number(output.connection));
            clients.erase(found);
            connection->close_when_sent();
        }
    }
    for (const std::string& note : reaction.notes) {
        tell(note);
    }
}

// The same may be true for a thousand clients, or something else each time.
void StorePort::Impl::tell(const std::string& note) {
    constexpr std::size_t kMost = 32;
    if (noted.size() < kMost && noted.insert(note).second) {
        warn(note);
    }
}

// A client whose output piles up is not read from until it has taken it.
void StorePort::Impl::go_on(ConnectionId id) {
    const auto found = clients.find(id);
    if (found == clients.end() || !sessions.stalled(id)) {
        return;
    }
    found->second.connection->pause_reading();
    if (found->second.connection->unsent() == 0) {
        post_drained(id);
    }
}

void StorePort::Impl::post_drained(ConnectionId id) {
    Client& client = clients.at(id);
    if (!client.draining) {
        client.draining = true;
        loop.post([this, id, still = std::weak_ptr(alive)] {
            if (!still.expired()) {
                drained(id);
            }
        });
    }
}

void StorePort::Impl::drained(ConnectionId id) {
    const auto found = clients.find(id);
    if (found == clients.end() || found->second.connection->unsent() != 0) {
        return;
    }
    found->second.draining = false;
    if (sessions.stalled(id)) {
        perform_for(id, [&] { return sessions.drained(id); });
    }
    if (sessions.stalled(id)) {
        go_on(id);
    } else if (clients.contains(id)) {
        clients.at(id).connection->resume_reading();
    }
}

Result<std::unique_ptr<StorePort>> StorePort::bind(Loop& loop, StoreOptions options) {
    auto listener = Listener::bind(loop, options.reach, options.port);
    if (!listener.has_value()) {
        return tl::unexpected(listener.error());
    }
    auto server = without_port(loop, std::move(options));
    if (server.has_value()) {
        (*server)->impl_->listener = std::move(*listener);
    }
    return server;
}

Result<std::unique_ptr<StorePort>> StorePort::without_port(Loop& loop, StoreOptions options) {
    const auto compat = core::parse_old_release(options.compat);
    if (!compat.has_value()) {
        return tl::unexpected(compat.error());
    }
    return std::unique_ptr<StorePort>(new StorePort(std::make_unique<Impl>(loop, std::move(options), *compat)));
}

StorePort::StorePort(std::unique_ptr<Impl> impl) : impl_(std::move(impl)) {
}

StorePort::~StorePort() = default;

std::uint16_t StorePort::port() const {
    return impl_->port();
}

Result<void> StorePort::serve(AllowList allow, int ranks_per_address) {
    auto members = AddressSet::parse(allow.networks);
    if (!members.has_value()) {
        return tl::unexpected(members.error());
    }
    reset();
    Result<void> opened;
    if (impl_->listener != nullptr) {
        opened = impl_->listener->open(
            {.accepted = [impl = impl_.get()](os::Fd fd,
                                              const std::string& address) { impl->admit(std::move(fd), address, {}); },
             .warn = impl_->options.warn});
    }
    if (opened.has_value()) {
        impl_->service.emplace(
            Impl::Service{allow.any, std::move(*members), SilentConnections(silent_limit(ranks_per_address))});
    }
    return opened;
}

void StorePort::reset() {
    if (impl_->listener != nullptr) {
        impl_->listener->close();
    }
    impl_->close_all();
    impl_->sessions.reset();
    impl_->service.reset();
}

void StorePort::adopt(int fd, std::string first_bytes) {
    os::Fd owned(fd);
    tune_socket(fd);
    const std::string address = peer_address(fd);
    impl_->admit(std::move(owned), address, first_bytes);
}

std::vector<std::string> StorePort::visitors() const {
    const auto& service = impl_->service;
    return service ? std::vector<std::string>(service->visitors.begin(), service->visitors.end())
                   : std::vector<std::string>();
}

}  // namespace ddl::net
