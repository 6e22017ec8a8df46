// The TCPStore server: moves bytes between its clients' sockets and one core::StoreSessions.
//
// Its owner accepts connections, hands them to adopt(), and calls serve() whenever fd() is readable: StorePort from the
// loop of an agent or of `ddlaunch store`, worker::StoreService from a thread of rank 0. Free of asio, since the worker
// library carries it. A request costs one read and one write, and so does a batch that arrives together; the epoll set
// changes only when a client comes, goes, sends much or does not take its replies. Destruction closes every connection.
// One thread.
#pragma once

#include <array>
#include <chrono>
#include <cstdint>
#include <functional>
#include <memory>
#include <optional>
#include <set>
#include <string>
#include <unordered_map>
#include <utility>
#include <vector>

#include "core/store/store_session.hpp"
#include "net/send_queue.hpp"
#include "net/silence.hpp"
#include "net/socket.hpp"
#include "wire/cipher.hpp"

namespace ddl::net {

struct StoreServerOptions {
    core::OldRelease compat = core::OldRelease::kAuto;
    core::KvLimits limits{};
    std::size_t silent_per_address = SIZE_MAX;
    // Asks for the connections that wait to be accepted: an old client is known by a second one, opened before it
    // speaks.
    std::function<void()> adopt_waiting = [] {
    };
    std::uint16_t port = 0;  // named in what it tells
    std::function<void(const std::string&)> tell = [](const std::string&) {
    };
    std::string tls_key{};  // for clients that begin with TLS, after load_openssl(); empty: they are refused
    bool requires_tls = false;
};

struct ClientLimits {
    std::optional<Duration> handshake{};  // from its first byte until it has said what it is
    std::size_t store_bytes = SIZE_MAX;   // it is closed if the store holds more, or would for its request
};

class StoreServer {
public:
    using Id = core::ConnectionId;

    // Null, with errno, where no descriptor is left.
    [[nodiscard]] static std::unique_ptr<StoreServer> open(StoreServerOptions options);

    // `first_bytes` have been read from it already.
    void adopt(os::Fd fd, const SocketEnd& peer, std::string_view first_bytes = {}) {
        admit(hold(std::move(fd), peer, {}), first_bytes);
    }
    // The same in two steps. A client that is held has its place in the order of arrival, but is not read from.
    [[nodiscard]] Id hold(os::Fd fd, const SocketEnd& peer, ClientLimits limits);
    void admit(Id id, std::string_view first_bytes);
    void close(Id id);
    [[nodiscard]] bool has(Id id) const {
        return clients_.contains(id);
    }

    [[nodiscard]] int fd() const {
        return epoll_.get();
    }

    // Does what there is to do. In a long run of requests it also waits for the next ones, for 3 ms at the most: the
    // way through the owner's loop costs more calls than a request does.
    void serve();

    // Is a client left, other than those at these ends, that does not wait for a key?
    [[nodiscard]] bool has_active_client(const std::set<SocketEnd>& except) const;

private:
    struct Client {
        os::Fd fd;
        SocketEnd peer;
        ClientLimits limits;
        std::uint32_t events = 0;  // that epoll watches for
        bool spoke = false;
        bool lingering = false;  // its session is over; what is queued is still sent
        std::optional<Instant> deadline{};
        SendQueue unsent{};
        std::unique_ptr<wire::Cipher> cipher{};
        bool has_sent = false;  // a byte that was looked at
    };

    StoreServer(StoreServerOptions options, os::Fd epoll, os::Fd timer);

    // Both return whether a client needed something.
    [[nodiscard]] bool serve_until(Instant end);
    [[nodiscard]] bool turn(int timeout);  // as epoll_wait() takes it
    [[nodiscard]] Client* find(Id id);
    void on_readable(Id id, bool ended);
    void on_writable(Id id);
    void on_timer();
    void note_speech(Id id, Client& client);
    void answer_arrivals();
    void flush_answered();
    void received(Id id, Client& client, std::string_view bytes);
    [[nodiscard]] core::StoreReaction react_to(Id id, Client& client, std::string_view bytes);
    [[nodiscard]] core::StoreReaction send_away(Id id, std::string_view last_bytes, const char* why);
    template <class React>
    void answer(Id id, const React& react);
    void enqueue(core::StoreOutput& output);
    void flush(Id id);
    void set_deadline(Id id, Client& client, std::optional<Instant> when);
    void arm_timer();
    void tell_end(Id id, const std::string& why);

    StoreServerOptions options_;
    os::Fd epoll_;
    os::Fd timer_;  // expires at serving_until_, or else no later than the first of deadlines_
    core::StoreSessions sessions_;
    SilentConnections silent_;
    std::unordered_map<Id, Client> clients_;
    std::set<std::pair<Instant, Id>> deadlines_;
    std::uint64_t last_id_ = 0;
    Instant served_at_{};
    std::optional<Instant> serving_until_;
    int run_length_ = 0;  // calls of serve() in quick succession

    // Of the turn under way.
    static constexpr std::size_t kBytesPerRead = 65536;
    std::vector<std::pair<Id, std::string_view>> arrivals_;  // in input_
    std::vector<Id> answered_;
    std::size_t input_used_ = 0;
    std::array<char, 2 * kBytesPerRead> input_{};
};

}  // namespace ddl::net
