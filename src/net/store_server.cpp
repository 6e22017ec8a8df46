#include "net/store_server.hpp"

#include <netinet/in.h>
#include <netinet/tcp.h>
#include <sys/timerfd.h>

#include <algorithm>
#include <array>
#include <cerrno>
#include <new>
#include <span>

#include "base/prefetch.hpp"
#include "net/tls.hpp"
#include "os/clock.hpp"

namespace ddl::net {
namespace {

constexpr core::ConnectionId kTimerId{0};
constexpr std::chrono::milliseconds kRunGap{1};
constexpr std::chrono::milliseconds kLongestWaiting{4};
constexpr int kNoWait = 0;
constexpr int kWait = -1;
constexpr int kLongRun = 64;
// The watch of a client with nothing queued. Level-triggered, the kernel would poll its socket twice for each request.
constexpr std::uint32_t kNextRequest = EPOLLIN | EPOLLRDHUP | EPOLLET;
constexpr std::size_t kShortReplyBytes = 128;         // far below what wire::Pieces shares
constexpr std::size_t kEncryptedAtOnce = 16U << 10U;  // one TLS record
// The kernel would copy megabytes of a value for each reader, until all of the machine's TCP runs short of memory.
constexpr int kMaxUnsentInSocket = 64 << 10;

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
      sessions_(options_.compat, options_.limits, [this] { return is_out_of_time(); }),
      silent_(options_.silent_per_address) {
}

StoreServer::Id StoreServer::hold(os::Fd fd, const SocketEnd& peer, std::optional<Duration> handshake_limit) {
    run_length_ = 0;  // more may be about to connect, which only the owner sees
    const Id id{++last_id_};
    clients_.emplace(id, Client{std::move(fd), peer, handshake_limit, kNextRequest});
    sessions_.opened(id, peer.address, os::now());
    return id;
}

void StoreServer::admit(Id id, std::string_view first_bytes) {
    Client& client = clients_.at(id);
    client.first_bytes = first_bytes;
    client.events |= first_bytes.empty() ? 0U : std::uint32_t{EPOLLOUT};  // which gives it a place in the next turn
    if (!change_watch(epoll_, EPOLL_CTL_ADD, client.fd, id, client.events)) {
        close(id);
        return;
    }
    if (!first_bytes.empty()) {
        return;
    }
    const std::string address = client.peer.address;
    silent_.add(address, number(id));
    const auto has_input = [this](std::uint64_t other) {
        char byte = 0;
        return ::recv(clients_.at(Id{other}).fd.get(), &byte, 1, MSG_PEEK | MSG_DONTWAIT) > 0;
    };
    while (const auto oldest = silent_.excess(address, has_input)) {
        close(Id{*oldest});
    }
}

void StoreServer::serve() {
    const Instant begin = os::now();
    call_ends_at_ = begin + options_.longest_call;
    run_length_ = begin - served_at_ < kRunGap ? std::min(run_length_ + 1, kLongRun) : 0;
    bool busy = turn(kNoWait);
    if (busy && run_length_ == kLongRun && !is_out_of_time()) {
        busy = serve_until(std::min(call_ends_at_, begin + kLongestWaiting));
    }
    run_length_ = busy ? run_length_ : 0;
    served_at_ = os::now();
    if (has_steps_left()) {
        set_timer(served_at_);
    }
}

bool StoreServer::shed() {
    call_ends_at_ = os::now() + options_.longest_call;
    do {
        if (!clients_.empty()) {
            close(clients_.begin()->first);
        } else if (!sessions_.drop_some_keys()) {
            return false;
        }
    } while (!is_out_of_time());
    return true;
}

// The timer ends the waiting: a timeout of epoll_wait() would start and cancel a kernel timer for each request.
bool StoreServer::serve_until(Instant end) {
    serving_until_ = end;
    arm_timer();
    bool busy = false;
    while (os::now() < end) {
        busy |= turn(kWait);
    }
    serving_until_.reset();
    arm_timer();
    return busy;
}

bool StoreServer::has_active_client(const std::set<SocketEnd>& except) const {
    const auto others = std::count_if(clients_.begin(), clients_.end(), [&except](const auto& entry) {
        return !entry.second.lingering && !except.contains(entry.second.peer);
    });
    return static_cast<std::size_t>(others) > sessions_.table().waiting();
}

bool StoreServer::turn(int timeout) {
    const bool busy = has_steps_left() || poll(timeout);
    while (has_steps_left()) {
        step();
        if (is_out_of_time()) {
            break;
        }
    }
    return busy;
}

bool StoreServer::poll(int timeout) {
    const int ready = ::epoll_wait(epoll_.get(), events_.data(), static_cast<int>(events_.size()), timeout);
    events_left_ = std::span(events_).first(static_cast<std::size_t>(std::max(ready, 0)));
    // With many clients their state is not in the cache. Fetched together, the waits for it overlap.
    for (const epoll_event& event : events_left_) {
        prefetch(clients_, Id{event.data.u64});
        sessions_.expect(Id{event.data.u64});
    }
    return std::ranges::any_of(events_left_, [](const epoll_event& event) { return Id{event.data.u64} != kTimerId; });
}

bool StoreServer::has_steps_left() const {
    return !events_left_.empty() || !tasks_.empty() || !answered_.empty();
}

bool StoreServer::is_out_of_time() const {
    return os::now() >= call_ends_at_;
}

// All are read, then all are answered, then all are written to: each stage finds its code in the processor's caches.
void StoreServer::step() {
    if (!events_left_.empty() && input_.size() - input_used_ >= kBytesPerRead) {
        on_event(std::exchange(events_left_, events_left_.subspan(1)).front());
    } else if (!tasks_.empty()) {
        if (!answer(tasks_[tasks_done_])) {
            tasks_[tasks_done_].kind = Task::Kind::kUnfinished;
        } else if (++tasks_done_ == tasks_.size()) {
            tasks_.clear();
            tasks_done_ = input_used_ = 0;
        }
    } else {
        flush(answered_[flushed_]);
        if (++flushed_ == answered_.size()) {
            answered_.clear();
            flushed_ = 0;
        }
    }
}

// Serving one client may end any other, so ids are passed and looked up again.
[[gnu::flatten]] StoreServer::Client* StoreServer::find(Id id) {
    const auto found = clients_.find(id);
    return found == clients_.end() ? nullptr : &found->second;
}

void StoreServer::on_event(const epoll_event& event) {
    const Id id{event.data.u64};
    const Client* client = find(id);
    if (id == kTimerId) {
        on_timer();
    } else if (client != nullptr && !client->first_bytes.empty()) {
        tasks_.push_back({id, Task::Kind::kFirstBytes});  // flush() renews its watch, and so announces any more
    } else {
        if ((event.events & (EPOLLIN | EPOLLERR | EPOLLHUP)) != 0) {
            on_readable(id, (event.events & (EPOLLRDHUP | EPOLLERR | EPOLLHUP)) != 0);
        }
        if ((event.events & (EPOLLOUT | EPOLLERR | EPOLLHUP)) != 0) {
            tasks_.push_back({id, Task::Kind::kWritable});
        }
    }
}

void StoreServer::on_readable(Id id, bool ended) {
    Client* client = find(id);
    if (client == nullptr || (client->events & EPOLLIN) == 0) {
        return;
    }
    const auto room = std::span(input_).subspan(input_used_, kBytesPerRead);
    const ssize_t got = ::recv(client->fd.get(), room.data(), room.size(), MSG_DONTWAIT);
    // No further edge would announce what is left behind this read. Renewing the watch does, after the others' turns.
    const bool more = ended || got == std::ssize(room);
    if (got == 0 || (got < 0 && errno != EAGAIN) ||
        (more && !change_watch(epoll_, EPOLL_CTL_MOD, client->fd, id, client->events))) {
        close(id);
    } else if (got > 0 && !client->lingering) {
        const std::string_view bytes(room.data(), static_cast<std::size_t>(got));
        tasks_.push_back({id, Task::Kind::kInput, bytes});
        input_used_ += bytes.size();
        note_speech(id, *client, bytes);
    }
}

void StoreServer::on_timer() {
    for (bool has_time = true; has_time && !deadlines_.empty() && deadlines_.begin()->first <= os::now();) {
        close(deadlines_.begin()->second);
        has_time = !is_out_of_time();
    }
    arm_timer();
}

void StoreServer::note_speech(Id id, Client& client, std::string_view bytes) {
    if (!std::exchange(client.spoke, true)) {
        silent_.spoke(client.peer.address, number(id));
        if (const auto kind = wire::classify_first_bytes(bytes);
            kind == wire::FirstBytes::kOldStore || kind == wire::FirstBytes::kNeedMore) {
            options_.adopt_waiting();
        }
    }
}

core::StoreReaction StoreServer::perform(const Task& task) {
    Client* client = find(task.id);
    if (client == nullptr) {
        return sessions_.resume(task.id);  // its last request may have others to wake
    }
    switch (task.kind) {
        case Task::Kind::kFirstBytes: {
            const std::string bytes = std::exchange(client->first_bytes, {});
            note_speech(task.id, *client, bytes);
            return received(task.id, *client, bytes);
        }
        case Task::Kind::kInput:
            return received(task.id, *client, task.bytes);
        case Task::Kind::kUnfinished:
            return sessions_.resume(task.id);
        case Task::Kind::kWritable:
            break;
    }
    // Otherwise the flush that follows every task finds out what is wrong.
    return send_queued(*client) && client->queued() == 0 ? sessions_.drained(task.id) : core::StoreReaction();
}

core::StoreReaction StoreServer::received(Id id, Client& client, std::string_view bytes) {
    core::StoreReaction reaction = react_to(id, client, bytes);
    if (client.handshake_limit && !sessions_.in_handshake(id)) {
        client.handshake_limit.reset();
        set_deadline(id, client, std::nullopt);
    } else if (client.handshake_limit && !client.deadline) {
        set_deadline(id, client, os::now() + *client.handshake_limit);
    }
    return reaction;
}

core::StoreReaction StoreServer::react_to(Id id, Client& client, std::string_view bytes) {
    if (!std::exchange(client.has_sent, true) && !options_.tls_key.empty()) {
        if (wire::classify_first_bytes(bytes) == wire::FirstBytes::kTls) {
            client.cipher = open_tls(wire::Cipher::End::kServer, options_.tls_key, kStoreIdentity);
        } else if (options_.requires_tls) {
            return send_away(id, wire::kOnlyTlsHere,
                             "it does not speak TLS, which needs PyTorch 2.16, or ddlaunch's worker library");
        }
    }
    if (!client.cipher) {
        return sessions_.received(id, bytes);
    }
    std::string text;
    std::string reply;
    const bool is_intact = client.cipher->decrypt(bytes, text, reply);
    client.unsent.push(std::move(reply));
    if (is_intact || !text.empty()) {
        return sessions_.received(id, text);
    }
    client.cipher.reset();
    client.unencrypted = {};
    return send_away(id, {}, sessions_.in_handshake(id) ? "its TLS key is wrong or missing" : nullptr);
}

// `why`: null if it is not worth a line.
core::StoreReaction StoreServer::send_away(Id id, std::string_view last_bytes, const char* why) {
    sessions_.closed(id);
    core::StoreReaction reaction;
    reaction.outputs.push_back({id, {}, true, why == nullptr ? "" : why, why != nullptr});
    reaction.outputs.back().bytes.tail() = last_bytes;
    return reaction;
}

// Only queues, so that each client gets one write. False: time ran out before the task's end.
bool StoreServer::answer(const Task& task) {
    const Id id = task.id;
    core::StoreReaction reaction;
    try {
        reaction = perform(task);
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
            answered_.push_back(output.connection);
        }
    }
    answered_.push_back(id);
    for (const std::string& note : reaction.notes) {
        options_.tell(note);
    }
    return !reaction.is_unfinished;
}

void StoreServer::enqueue(core::StoreOutput& output) {
    const Id id = output.connection;
    if (output.worth_telling) {
        tell_end(id, output.why);
    }
    Client* client = find(id);
    if (client == nullptr || client->queued() > core::kMaxUnsentBytes) {
        close(id);
        return;
    }
    if (!client->cipher && client->queued() == 0 && output.bytes.size() <= kShortReplyBytes) {
        client->short_replies = output.bytes.tail();
    } else {
        client->unsent.push(std::exchange(client->short_replies, {}));
        for (wire::SharedBytes& piece : output.bytes.take()) {
            (client->cipher ? client->unencrypted : client->unsent).push(std::move(piece));
        }
    }
    if (client->queued() > kMaxUnsentInSocket && !std::exchange(client->has_small_socket_queue, true)) {
        ::setsockopt(client->fd.get(), IPPROTO_TCP, TCP_NOTSENT_LOWAT, &kMaxUnsentInSocket, sizeof kMaxUnsentInSocket);
    }
    if (output.close) {
        client->lingering = true;
        set_deadline(id, *client, os::now() + kLingerTime);
    }
}

// A client whose output piles up is not read from until it has taken it.
void StoreServer::flush(Id id) {
    Client* client = find(id);
    if (client == nullptr || !send_queued(*client)) {
        close(id);
        return;
    }
    if (client->lingering && client->queued() == 0) {
        ::shutdown(client->fd.get(), SHUT_WR);
    }
    std::uint32_t events = client->queued() == 0 ? kNextRequest : EPOLLIN | EPOLLOUT;
    if (sessions_.stalled(id)) {
        events = EPOLLOUT;
    }
    if (events != std::exchange(client->events, events) &&
        !change_watch(epoll_, EPOLL_CTL_MOD, client->fd, id, events)) {
        close(id);
    }
}

// Encrypts only what the socket is about to take. False: the socket is in error.
bool StoreServer::send_queued(Client& client) {
    if (std::string& bytes = client.short_replies; !bytes.empty()) {
        const ssize_t sent = ::send(client.fd.get(), bytes.data(), bytes.size(), MSG_NOSIGNAL | MSG_DONTWAIT);
        if (sent != std::ssize(bytes)) {  // the queue's attempt reports an error
            client.unsent.push(bytes.substr(static_cast<std::size_t>(std::max<ssize_t>(sent, 0))));
        }
        bytes.clear();
    }
    bool is_intact = client.unsent.flush(client.fd.get());
    for (bool has_time = true; is_intact && has_time && client.unsent.empty() && !client.unencrypted.empty();) {
        client.unsent.push(client.cipher->encrypt(client.unencrypted.take(kEncryptedAtOnce)));
        is_intact = client.unsent.flush(client.fd.get());
        has_time = !is_out_of_time();
    }
    return is_intact;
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

void StoreServer::arm_timer() {
    set_timer(serving_until_.value_or(deadlines_.empty() ? Instant{} : deadlines_.begin()->first));
}

// Setting it also takes back an expiry that was not read.
void StoreServer::set_timer(Instant when) {
    const std::int64_t nanoseconds = when.time_since_epoch().count();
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
