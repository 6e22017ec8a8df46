#include "net/store_port.hpp"

#include <algorithm>
#include <array>
#include <cerrno>
#include <climits>
#include <utility>

#include "base/concat.hpp"
#include "net/address.hpp"
#include "net/listener.hpp"
#include "net/store_server.hpp"
#include "net/timer.hpp"
#include "os/clock.hpp"
#include "wire/store_refusal.hpp"

namespace ddl::net {

namespace {

// One request can take longer, such as one with 100,000 keys. The store then pauses for as long, since an
// election or a status needs several turns of the loop.
constexpr auto kLongTurn = std::chrono::milliseconds(100);

// Clients get no descriptor from this number on. The rest is for nodes that connect again, elections and `status`.
int first_reserved_descriptor() {
    constexpr std::size_t kMostReserved = 64;
    const std::size_t limit = std::min<std::size_t>(descriptor_limit(), INT_MAX);
    return static_cast<int>(limit - std::min(limit / 16, kMostReserved));
}

// Closing 100,000 sockets, or freeing millions of keys, takes seconds.
void shed(Loop& loop, const std::shared_ptr<StoreServer>& server) {
    if (server->shed()) {
        loop.post([&loop, server] { shed(loop, server); });
    }
}

}  // namespace

struct StorePort::Service {
    Service(Loop& loop, int ranks) : pause(loop), ranks_per_address(ranks) {
    }

    Timer pause;
    int ranks_per_address = 0;
    int descriptor_ceiling = first_reserved_descriptor();
    bool any = false;
    AddressSet members{};
    std::set<std::string> visitors{};
    std::unique_ptr<StoreServer> server{};  // from the first client on: many a launch has none
    std::unique_ptr<Watch> watch{};
};

Result<std::unique_ptr<StorePort>> StorePort::bind(Loop& loop, StoreOptions options) {
    auto listener = Listener::bind(loop, options.reach, options.port);
    if (!listener.has_value()) {
        return unexpected(listener.error());
    }
    options.port = (*listener)->port();
    auto made = shared(loop, std::move(options));
    if (made.has_value()) {
        (*made)->listener_ = std::move(*listener);
    }
    return made;
}

Result<std::unique_ptr<StorePort>> StorePort::shared(Loop& loop, StoreOptions options) {
    if (const auto compat = core::parse_old_release(options.compat); !compat.has_value()) {
        return unexpected(compat.error());
    }
    return std::unique_ptr<StorePort>(new StorePort(loop, std::move(options)));
}

StorePort::StorePort(Loop& loop, StoreOptions options) : loop_(loop), options_(std::move(options)) {
}

StorePort::~StorePort() {
    reset();
}

Result<void> StorePort::serve(const AllowList& list, int ranks_per_address) {
    reset();
    service_ = std::make_shared<Service>(loop_, ranks_per_address);
    const auto accepted = [this](os::Fd fd, const std::string& address) {
        admit(std::move(fd), address, {});
    };
    Result<void> opened = allow(list);
    if (opened.has_value() && listener_) {
        opened = listener_->open({accepted, options_.warn, service_->descriptor_ceiling}, kWorkersSilenceLimit);
    }
    if (!opened.has_value()) {
        service_.reset();
    }
    return opened;
}

Result<void> StorePort::allow(const AllowList& list) {
    auto members = AddressSet::parse(list.networks);
    if (!members.has_value()) {
        return unexpected(members.error());
    }
    if (service_) {
        service_->any = list.any;
        service_->members = std::move(*members);
    }
    return {};
}

void StorePort::reset() {
    if (listener_) {
        listener_->close();
    }
    if (const auto ended = std::exchange(service_, nullptr); ended && ended->server) {
        ended->watch.reset();
        shed(loop_, std::move(ended->server));
    }
}

void StorePort::adopt(int fd, std::string_view first_bytes) {
    os::Fd owned(fd);
    if (service_ && fd >= service_->descriptor_ceiling) {  // a shared port cannot pause; ranks connect again
        tell_once(accept_failure(port(), EMFILE));
        return;
    }
    limit_silence(fd, kWorkersSilenceLimit);
    admit(std::move(owned), peer_address(fd), first_bytes);
}

std::vector<std::string> StorePort::visitors() const {
    return service_ ? std::vector(service_->visitors.begin(), service_->visitors.end()) : std::vector<std::string>();
}

void StorePort::admit(os::Fd fd, const std::string& address, std::string_view first_bytes) {
    if (!service_ || address.empty()) {
        return;
    }
    const bool member = service_->members.contains(address) || (options_.is_own && options_.is_own(address));
    if (!member && !service_->any) {
        say_refused(fd.get(), first_bytes, "this address is not one of the job's; see --store-allow");
        warn(refusals_.count(address, port()));
    } else if (service_->server || start_server()) {
        member ? admit_member(std::move(fd), address, first_bytes) : admit_other(std::move(fd), address, first_bytes);
    }
}

void StorePort::admit_member(os::Fd fd, const std::string& address, std::string_view first_bytes) {
    if (!options_.check_client) {
        service_->visitors.insert(address);
        service_->server->adopt(std::move(fd), {address}, first_bytes);
        return;
    }
    const int socket = fd.get();  // open for as long as the server holds it
    const SocketEnd client = peer_end(socket);
    if (client.address.empty()) {
        return;  // it has been reset
    }
    const StoreServer::Id id = service_->server->hold(std::move(fd), {address}, {});
    const auto on_verdict = [this, weak = std::weak_ptr(service_), socket, id, address,
                             bytes = std::string(first_bytes)](const std::string& objection) {
        const std::shared_ptr<Service> service = weak.lock();
        if (!service) {
            return;
        }
        // A client that has reset its connection is found by no check, but what it has sent can still be read.
        if (objection.empty() && !peer_address(socket).empty()) {
            service->visitors.insert(address);
            service->server->admit(id, bytes);
            return;
        }
        char byte = 0;
        const bool is_probe = bytes.empty() && ::recv(socket, &byte, 1, MSG_PEEK | MSG_DONTWAIT) == 0;
        if (!objection.empty() && !is_probe) {
            warn(refusals_.count_client(address, port(), objection));
            say_refused(socket, bytes, objection);
        }
        service->server->close(id);
    };
    options_.check_client(client, own_end(socket), on_verdict);
}

void StorePort::admit_other(os::Fd fd, const std::string& address, std::string_view first_bytes) {
    StoreServer& server = *service_->server;
    service_->visitors.insert(address);
    server.admit(server.hold(std::move(fd), {address}, options_.handshake_limit), first_bytes);
}

// The worker library connects again unless it hears that the refusal is final. If it has not spoken yet, its next
// attempt falls into the listener's pause, and so has.
void StorePort::say_refused(int socket, std::string_view first_bytes, std::string_view why) {
    std::array<char, 64> unread{};
    const auto seen = std::max<ssize_t>(::recv(socket, unread.data(), unread.size(), MSG_PEEK | MSG_DONTWAIT), 0);
    const std::string bytes = concat({first_bytes, {unread.data(), static_cast<std::size_t>(seen)}});
    if (bytes.find(wire::kGreetingKey) != std::string::npos ||
        wire::classify_first_bytes(bytes) == wire::FirstBytes::kTls) {
        const std::string line = concat({wire::kStoreRefusal, why, "\n"});
        static_cast<void>(::send(socket, line.data(), line.size(), MSG_NOSIGNAL | MSG_DONTWAIT));
    }
    if (listener_) {
        listener_->expect_flood();
    }
}

void StorePort::warn(const std::optional<std::string>& line) const {
    if (line && options_.warn) {
        options_.warn(*line);
    }
}

void StorePort::set_tls_key(const std::string& key) {
    options_.tls_key = key;
    if (service_ && service_->server) {
        service_->server->set_tls_key(key);
    }
}

bool StorePort::start_server() {
    StoreServerOptions options{.compat = *core::parse_old_release(options_.compat),
                               .limits = {.machine = options_.memory_limit},
                               .silent_per_address = silent_limit(service_->ranks_per_address),
                               .port = port(),
                               .tls_key = options_.tls_key,
                               .requires_tls = options_.requires_tls};
    options.tell = [this](const std::string& line) {
        tell_once(line);
    };
    if (listener_) {
        options.adopt_waiting = [this] {
            listener_->accept_waiting();
        };
    }
    service_->server = StoreServer::open(std::move(options));
    if (!service_->server) {
        tell_once(accept_failure(port(), errno));
        return false;
    }
    watch_server();
    return true;
}

void StorePort::watch_server() {
    service_->watch = loop_.watch_readable(service_->server->fd(), [this] {
        const Instant begin = os::now();
        service_->server->serve();
        if (os::now() - begin > kLongTurn) {
            service_->pause.start(kLongTurn, [this] { watch_server(); });
            service_->watch.reset();
        }
    });
}

// The same may be true for a thousand clients, or something else each time.
void StorePort::tell_once(const std::string& line) {
    constexpr std::size_t kMost = 32;
    if (options_.warn && told_.size() < kMost && told_.insert(line).second) {
        options_.warn(line);
    }
}

}  // namespace ddl::net
