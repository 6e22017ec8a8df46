#include "net/store_server.hpp"

#include <sys/epoll.h>
#include <sys/timerfd.h>

#include <algorithm>
#include <array>
#include <cerrno>
#include <new>

#include "os/clock.hpp"

namespace ddl::net {
namespace {

constexpr core::ConnectionId kTimerId{0};
constexpr std::size_t kBytesPerRead = std::size_t{64} << 10U;
constexpr int kReadsPerClient = 16;  // then others get their turn
constexpr int kClientsPerTurn = 64;
constexpr std::chrono::milliseconds kRunGap{1};  // the shortest wait that epoll_wait() has
constexpr int kLongRun = 64;

std::uint64_t number(core::ConnectionId id) {
    return static_cast<std::uint64_t>(id);
}

bool change_watch(const os::Fd& epoll, int change, const os::Fd& fd, core::ConnectionId id, std::uint32_t events) {
    epoll_event event{.events = events, .data = {.u64 = number(id)}};
    return ::epoll_ctl(epoll.get(), change, fd.get(), &event) == 0;
}

}  // namespace

std::unique_ptr<StoreServer> StoreServer::open(StoreServerOptions options) {
    os::Fd epoll(::epoll_create1(EPOLL_CLOEXEC));
    os::Fd timer(::timerfd_create(CLOCK_BOOTTIME, TFD_NONBLOCK | TFD_CLOEXEC));
    if (!epoll || !timer || !change_watch(epoll, EPOLL_CTL_ADD, timer, kTimerId, EPOLLIN)) {
        return nullptr;
    }
    return std::unique_ptr<StoreServer>(new StoreServer(std::move(options), std::move(epoll), std::move(timer)));
}

StoreServer::StoreServer(StoreServerOptions options, os::Fd epoll, os::Fd timer)
    : options_(std::move(options)),
      epoll_(std::move(epoll)),
      timer_(std::move(timer)),
      sessions_(options_.compat, options_.limits),
      silent_(options_.silent_per_address) {
}

void StoreServer::adopt(os::Fd fd, const SocketEnd& peer, std::string_view first_bytes,
                        std::optional<Duration> handshake_limit) {
    run_length_ = 0;  // more may be about to connect, which only the owner sees
    const Id id{++last_id_};
    if (!change_watch(epoll_, EPOLL_CTL_ADD, fd, id, EPOLLIN)) {
        return;
    }
    Client& client = clients_.emplace(id, Client{std::move(fd), peer, handshake_limit, EPOLLIN}).first->second;
    sessions_.opened(id, peer.address, os::now());
    if (!first_bytes.empty()) {
        received(id, client, first_bytes);
        return;
    }
    silent_.add(peer.address, number(id));
    const auto has_input = [this](std::uint64_t other) {
        char byte = 0;
        return ::recv(clients_.at(Id{other}).fd.get(), &byte, 1, MSG_PEEK | MSG_DONTWAIT) > 0;
    };
    while (const auto oldest = silent_.excess(peer.address, has_input)) {
        close(Id{*oldest});
    }
}

void StoreServer::serve() {
    const Instant begin = os::now();
    run_length_ = begin - served_at_ < kRunGap ? std::min(run_length_ + 1, kLongRun) : 0;
    do {
        if (!turn(run_length_ == kLongRun ? kRunGap : std::chrono::milliseconds::zero())) {
            run_length_ = 0;
        }
        served_at_ = os::now();
    } while (run_length_ == kLongRun && served_at_ - begin < kRunGap);
}

bool StoreServer::has_active_client(const std::set<SocketEnd>& except) const {
    const auto others = std::count_if(clients_.begin(), clients_.end(), [&except](const auto& entry) {
        return !entry.second.lingering && !except.contains(entry.second.peer);
    });
    return static_cast<std::size_t>(others) > sessions_.table().waiting();
}

bool StoreServer::turn(std::chrono::milliseconds wait) {
    std::array<epoll_event, kClientsPerTurn> events;
    const int ready = ::epoll_wait(epoll_.get(), events.data(), kClientsPerTurn, static_cast<int>(wait.count()));
    for (int i = 0; i < ready; ++i) {
        const epoll_event& event = events[static_cast<std::size_t>(i)];
        const Id id{event.data.u64};
        if (id == kTimerId) {
            on_timer();
        }
        if ((event.events & (EPOLLIN | EPOLLERR | EPOLLHUP)) != 0) {
            on_readable(id);
        }
        if ((event.events & (EPOLLOUT | EPOLLERR | EPOLLHUP)) != 0) {
            on_writable(id);
        }
    }
    return ready > 0;
}

// Serving one client may end any other, so ids are passed and looked up again.
StoreServer::Client* StoreServer::find(Id id) {
    const auto found = clients_.find(id);
    return found == clients_.end() ? nullptr : &found->second;
}

void StoreServer::on_readable(Id id) {
    std::array<char, kBytesPerRead> bytes;  // not initialised: it is written before it is read
    for (int reads = 0; reads < kReadsPerClient; ++reads) {
        Client* client = find(id);
        if (client == nullptr || (client->events & EPOLLIN) == 0) {
            return;
        }
        const ssize_t got = ::recv(client->fd.get(), bytes.data(), bytes.size(), MSG_DONTWAIT);
        if (got == 0 || (got < 0 && errno != EAGAIN && errno != EINTR)) {
            close(id);
        } else if (got > 0 && !client->lingering) {
            received(id, *client, {bytes.data(), static_cast<std::size_t>(got)});
        }
        if (got < std::ssize(bytes)) {
            return;
        }
    }
}

void StoreServer::on_writable(Id id) {
    flush(id);
    if (const Client* client = find(id); client != nullptr && client->unsent.empty() && sessions_.stalled(id)) {
        answer(id, [this, id] { return sessions_.drained(id); });
    }
}

void StoreServer::on_timer() {
    while (!deadlines_.empty() && deadlines_.begin()->first <= os::now()) {
        close(deadlines_.begin()->second);
    }
    arm_timer();
}

void StoreServer::received(Id id, Client& client, std::string_view bytes) {
    if (!std::exchange(client.spoke, true)) {
        silent_.spoke(client.peer.address, number(id));
        options_.adopt_waiting();
    }
    answer(id, [this, id, &client, bytes] {
        core::StoreReaction reaction = sessions_.received(id, bytes);
        if (client.handshake_limit && !sessions_.in_handshake(id)) {
            client.handshake_limit.reset();
            set_deadline(id, client, std::nullopt);
        } else if (client.handshake_limit && !client.deadline) {
            set_deadline(id, client, os::now() + *client.handshake_limit);
        }
        return reaction;
    });
}

// All is queued before anything is sent, so that each client gets one write.
template <class React>
void StoreServer::answer(Id id, const React& react) {
    core::StoreReaction reaction;
    try {
        reaction = react();
        for (core::StoreOutput& output : reaction.outputs) {
            enqueue(output);
        }
    } catch (const std::bad_alloc&) {
        // The machine may have less memory than the store may use: that is one client's loss, not the job's.
        tell_end(id, "there is no memory for its request");
        close(id);
    }
    for (const core::StoreOutput& output : reaction.outputs) {
        if (output.connection != id) {
            flush(output.connection);
        }
    }
    flush(id);
    for (const std::string& note : reaction.notes) {
        options_.tell(note);
    }
}

void StoreServer::enqueue(core::StoreOutput& output) {
    const Id id = output.connection;
    if (output.worth_telling) {
        tell_end(id, output.why);
    }
    Client* client = find(id);
    if (client == nullptr || client->unsent.bytes() > core::kMaxUnsentBytes) {
        close(id);
        return;
    }
    for (wire::SharedBytes& piece : output.bytes.take()) {
        client->unsent.push(std::move(piece));
    }
    if (output.close) {
        client->lingering = true;
        set_deadline(id, *client, os::now() + kLingerTime);
    }
}

// A client whose output piles up is not read from until it has taken it.
void StoreServer::flush(Id id) {
    Client* client = find(id);
    if (client == nullptr || !client->unsent.flush(client->fd.get())) {
        close(id);
        return;
    }
    if (client->lingering && client->unsent.empty()) {
        ::shutdown(client->fd.get(), SHUT_WR);
    }
    std::uint32_t events = sessions_.stalled(id) ? EPOLLOUT : EPOLLIN;
    if (!client->unsent.empty()) {
        events |= EPOLLOUT;
    }
    if (events != std::exchange(client->events, events) &&
        !change_watch(epoll_, EPOLL_CTL_MOD, client->fd, id, events)) {
        close(id);
    }
}

void StoreServer::set_deadline(Id id, Client& client, std::optional<Instant> when) {
    if (const std::optional<Instant> before = std::exchange(client.deadline, when)) {
        deadlines_.erase({*before, id});
    }
    if (when) {
        deadlines_.emplace(*when, id);
        arm_timer();
    }
}

// Setting it also takes back an expiry that was not read.
void StoreServer::arm_timer() {
    const std::int64_t nanoseconds = deadlines_.empty() ? 0 : deadlines_.begin()->first.time_since_epoch().count();
    const itimerspec expiry{.it_interval = {},
                            .it_value = {nanoseconds / std::nano::den, nanoseconds % std::nano::den}};
    ::timerfd_settime(timer_.get(), TFD_TIMER_ABSTIME, &expiry, nullptr);
}

void StoreServer::tell_end(Id id, const std::string& why) {
    if (const Client* client = find(id)) {
        options_.tell("the store at port " + std::to_string(options_.port) + " closed a connection of " +
                      client->peer.address + ": " + why);
    }
}

void StoreServer::close(Id id) {
    if (Client* client = find(id)) {
        // Closing alone leaves it in the set for as long as a fork of this process has the socket.
        change_watch(epoll_, EPOLL_CTL_DEL, client->fd, id, 0);
        set_deadline(id, *client, std::nullopt);
        silent_.spoke(client->peer.address, number(id));
        sessions_.closed(id);
        clients_.erase(id);
    }
}

}  // namespace ddl::net
