// The TCPStore server: moves bytes between its clients' sockets and one core::StoreSessions.
//
// Its owner accepts connections, hands them to adopt(), and calls serve() whenever fd() is readable: StorePort from the
// loop of an agent or of `ddlaunch store`, worker::StoreService from a thread of rank 0. Free of asio, since the worker
// library carries it. A request costs one read and one write, and so does a batch that arrives together; the epoll set
// changes only when a client comes, goes, sends much or does not take its replies. Destruction closes every connection.
// One thread.
//
// The agent's leases share that thread. So work is done in steps (a read, a request, a write), and serve() returns
// after the step in which its time runs out, however many clients wait. fd() stays readable until the rest is done.
#pragma once

#include <sys/epoll.h>

#include <array>
#include <chrono>
#include <cstdint>
#include <functional>
#include <memory>
#include <optional>
#include <set>
#include <span>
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
    Duration longest_call = std::chrono::milliseconds(4);  // of serve() and shed(), but for their last step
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
    // `handshake_limit` is the time from its first byte until it must have said what it is.
    [[nodiscard]] Id hold(os::Fd fd, const SocketEnd& peer, std::optional<Duration> handshake_limit);
    void admit(Id id, std::string_view first_bytes);
    void close(Id id);

    void set_tls_key(std::string key) {
        options_.tls_key = std::move(key);
    }

    [[nodiscard]] int fd() const {
        return epoll_.get();
    }

    // Does what there is to do. In a long run of requests it also waits for the next ones, for 4 ms at the most: the
    // way through the owner's loop costs more calls than a request does.
    void serve();

    // Instead of serve(), in a server that is no longer wanted: closes connections and frees keys. False: none is left.
    [[nodiscard]] bool shed();

    // Is a client left, other than those at these ends, that does not wait for a key?
    [[nodiscard]] bool has_active_client(const std::set<SocketEnd>& except) const;

private:
    struct Client {
        os::Fd fd;
        SocketEnd peer;
        std::optional<Duration> handshake_limit;
        std::uint32_t events = 0;  // that epoll watches for
        bool spoke = false;
        bool lingering = false;  // its session is over; what is queued is still sent
        std::optional<Instant> deadline{};
        std::string first_bytes{};    // until its first event
        std::string short_replies{};  // of this turn, if nothing else is queued: they need no allocation
        SendQueue unsent{};
        SendQueue unencrypted{};  // behind `unsent`; shares values with their other readers
        std::unique_ptr<wire::Cipher> cipher{};
        bool has_sent = false;  // a byte that was looked at
        bool has_small_socket_queue = false;

        [[nodiscard]] std::size_t queued() const {
            return short_replies.size() + unsent.bytes() + unencrypted.bytes();
        }
    };

    struct Task {
        enum class Kind : std::uint8_t { kFirstBytes, kInput, kUnfinished, kWritable };
        Id id{};
        Kind kind = Kind::kInput;
        std::string_view bytes{};  // in input_
    };

    StoreServer(StoreServerOptions options, os::Fd epoll, os::Fd timer);

    // Both return whether a client needed something.
    [[nodiscard]] bool serve_until(Instant end);
    [[nodiscard]] bool turn(int timeout);  // as epoll_wait() takes it
    [[nodiscard]] bool poll(int timeout);
    [[nodiscard]] bool has_steps_left() const;
    [[nodiscard]] bool is_out_of_time() const;
    void step();
    [[nodiscard]] Client* find(Id id);
    void on_event(const epoll_event& event);
    void on_readable(Id id, bool ended);
    void on_timer();
    void note_speech(Id id, Client& client, std::string_view bytes);
    [[nodiscard]] core::StoreReaction perform(const Task& task);
    [[nodiscard]] core::StoreReaction received(Id id, Client& client, std::string_view bytes);
    [[nodiscard]] core::StoreReaction react_to(Id id, Client& client, std::string_view bytes);
    [[nodiscard]] core::StoreReaction send_away(Id id, std::string_view last_bytes, const char* why);
    [[nodiscard]] bool answer(const Task& task);
    void enqueue(core::StoreOutput& output);
    void flush(Id id);
    [[nodiscard]] bool send_queued(Client& client);
    void set_deadline(Id id, Client& client, std::optional<Instant> when);
    void arm_timer();
    void set_timer(Instant when);
    void tell_end(Id id, const std::string& why);

    StoreServerOptions options_;
    os::Fd epoll_;
    os::Fd timer_;  // expires at once if steps are left, at serving_until_, or no later than the first deadline
    core::StoreSessions sessions_;
    SilentConnections silent_;
    std::unordered_map<Id, Client> clients_;
    std::set<std::pair<Instant, Id>> deadlines_;
    std::uint64_t last_id_ = 0;
    Instant served_at_{};
    Instant call_ends_at_{};
    std::optional<Instant> serving_until_;
    int run_length_ = 0;  // calls of serve() in quick succession

    // Of the turn under way, which may take several calls of serve().
    static constexpr std::size_t kClientsPerTurn = 64;
    static constexpr std::size_t kBytesPerRead = 65536;
    std::array<epoll_event, kClientsPerTurn> events_{};
    std::span<const epoll_event> events_left_;
    std::vector<Task> tasks_;
    std::size_t tasks_done_ = 0;
    std::vector<Id> answered_;
    std::size_t flushed_ = 0;
    std::size_t input_used_ = 0;
    std::array<char, 2 * kBytesPerRead> input_{};
};

}  // namespace ddl::net
