#include "state/peers/transfer.hpp"

#include <sys/socket.h>

#include <algorithm>
#include <cerrno>
#include <mutex>
#include <thread>
#include <utility>
#include <vector>

#include "base/concat.hpp"
#include "ddlaunch/route.hpp"
#include "net/socket.hpp"
#include "net/tls.hpp"
#include "os/unix_socket.hpp"
#include "state/peers/location.hpp"
#include "wire/words.hpp"
#include "worker/stream.hpp"
#include "worker/tls_keys.hpp"

namespace ddl::state {
namespace {

constexpr std::size_t kGreetingBytes = 2 * wire::kWordBytes;
constexpr std::size_t kMostStrangers = 64;
constexpr std::chrono::milliseconds kNamedNetworkTimeout(2000);
constexpr std::chrono::minutes kNamedNetworkRetry(5);

// Remembers the addresses on the user's chosen network that could not be reached, so that later connections do not wait
// for them and warn again.
class FailedAddresses {
public:
    // Returns the process's only instance. It is never destroyed, since the library's threads may outlive the static
    // destructors.
    static FailedAddresses& of_process() {
        static auto* const instance = new FailedAddresses;
        return *instance;
    }

    // Records a failure of `address`. Returns true if that address has not failed before.
    bool add(const std::string& address) {
        const std::lock_guard lock(mutex_);
        return retry_at_.insert_or_assign(address, worker::Deadline::Clock::now() + kNamedNetworkRetry).second;
    }

    bool has_failed_lately(const std::string& address) {
        const std::lock_guard lock(mutex_);
        const auto entry = retry_at_.find(address);
        return entry != retry_at_.end() && worker::Deadline::Clock::now() < entry->second;
    }

private:
    std::mutex mutex_;
    std::map<std::string, worker::Deadline::Clock::time_point> retry_at_;
};

std::unique_ptr<wire::Cipher> checkpoint_cipher(wire::Cipher::End end, const std::string& key) {
    return key.empty() ? nullptr : net::open_tls(end, key, net::kCheckpointIdentity);
}

// Returns the name of the listener's Unix socket. The name is in the abstract namespace, so it leaves no file behind.
std::string local_name_of(const Contact& contact) {
    return std::string(1, '\0') + "ddlaunch-state-" + std::to_string(contact.socket_name);
}

std::string greeting_of(const ddlaunch::World& world, const Contact& contact) {
    return wire::encode_words({contact.secret, static_cast<std::uint64_t>(world.rank)});
}

// Tries to connect until `deadline`. Each attempt is short, so that a broken round is noticed between two attempts.
Result<os::Fd> dial_until(const worker::Deadline& deadline, const std::string& host, std::uint64_t port,
                          OnRefusal on_refusal, const WaitLimit& limit) {
    using std::chrono::milliseconds;
    for (milliseconds each(100);; each = std::min(2 * each, milliseconds(500))) {
        const worker::Deadline attempt(each);
        auto fd = worker::dial_once(host, static_cast<std::uint16_t>(port), attempt);
        if (fd || deadline.passed() || (fd.error().is_missing && on_refusal == OnRefusal::kFail)) {
            return fd;
        }
        std::this_thread::sleep_for(attempt.left());
        limit.check_round();
    }
}

os::Fd dial_rank(const ddlaunch::World& world, const Contact& contact, const std::string& rank, OnRefusal on_refusal,
                 const WaitLimit& limit) {
    const worker::Deadline deadline(limit.timeout);
    const std::string& host = contact.address.empty() ? world.master_addr : contact.address;
    const std::string& named = contact.named_address;
    std::string named_error;
    if (!named.empty() && named != host && !FailedAddresses::of_process().has_failed_lately(named)) {
        const worker::Deadline shortly(std::min(kNamedNetworkTimeout, limit.timeout / 2));
        auto fd = dial_until(shortly, named, contact.port, OnRefusal::kFail, limit);
        // Reject a connection that leads back to this host. Every host may have the same address, as on Docker's
        // bridge, and the connection then reaches some local program instead of the rank.
        if (fd && net::own_address(fd->get()) != net::peer_address(fd->get())) {
            return std::move(*fd);
        }
        named_error = fd ? "" : fd.error().message;
    }
    auto fd = dial_until(deadline, host, contact.port, on_refusal, limit);
    if (!fd) {
        const std::string callee =
            concat({rank, " at port ", std::to_string(contact.port), " of ", fd.error().message});
        limit.check(deadline, callee);
        throw ddlaunch::StoreError(ddlaunch::StoreErrc::kConnection, "checkpoint: cannot connect to " + callee);
    }
    if (!named_error.empty() && FailedAddresses::of_process().add(named) && is_first_on_node(world)) {
        warn_of_checkpoint(
            concat({rank, " cannot be reached on the network that NCCL_SOCKET_IFNAME or --local-addr names (",
                    named_error, "), so copies of the state use its address ", host}));
    }
    return std::move(*fd);
}

}  // namespace

std::string key_between_ranks(const ddlaunch::World& world) {
    return world.local_world_size < world.world_size ? worker::checkpoint_key() : "";
}

RankListener::RankListener(const ddlaunch::World& world, std::string key)
    : contact_{random_word(), random_word(), 0, {}}, key_(std::move(key)) {
    if (world.world_size == 1) {
        return;
    }
    // If the Unix socket cannot be created, the ranks on this host connect over TCP like all others.
    if (auto local = os::listen_at(local_name_of(contact_))) {
        local_ = std::move(*local);
    }
    const bool one_node = world.local_world_size == world.world_size;
    tcp_ = net::bound_socket(one_node ? net::Reach::kLoopback : net::Reach::kEverywhere, 0);
    if (!tcp_ || ::listen(tcp_.get(), net::kBacklog) != 0) {
        throw_with_errno("cannot listen for the other ranks");
    }
    contact_.port = net::own_end(tcp_.get()).port;
    contact_.address = one_node ? "127.0.0.1" : ddlaunch::local_address_towards(world.master_addr, world.master_port);
    if (!one_node && ddlaunch::is_loopback_address(contact_.address)) {
        contact_.address.clear();
    }
    contact_.named_address = one_node ? "" : own_named_address();
}

// Reads from the connections that are not identified yet, and returns the first whose greeting has the right secret. It
// closes those that have ended or have sent a wrong secret.
std::optional<RankListener::Caller> RankListener::take_greeted() {
    for (Stranger& one : strangers_) {
        const bool is_open = one.fd && worker::receive_some(one.fd.get(), one.cipher.get(), one.greeting,
                                                            worker::Deadline(std::chrono::seconds(0)));
        const bool is_whole = one.greeting.size() >= kGreetingBytes;
        if (!is_open || (is_whole && wire::word_at(one.greeting, 0) != contact_.secret)) {
            one.fd.reset();
        } else if (is_whole) {
            const std::uint64_t rank = wire::word_at(one.greeting, 1);
            return Caller{{std::move(one.fd), "rank " + std::to_string(rank), std::move(one.cipher),
                           one.greeting.substr(kGreetingBytes)},
                          rank,
                          one.is_local};
        }
    }
    return std::nullopt;
}

RankListener::Caller RankListener::next(std::uint64_t expected, const worker::Deadline& deadline,
                                        const std::string& awaited, const WaitLimit& limit) {
    for (;;) {
        if (std::optional<Caller> caller = take_greeted()) {
            return std::move(*caller);
        }
        if (strangers_.size() > expected + kMostStrangers) {
            strangers_.front().fd.reset();
        }
        std::erase_if(strangers_, [](const Stranger& one) { return !one.fd; });
        std::vector<pollfd> any{{local_.get(), POLLIN, 0}, {tcp_.get(), POLLIN, 0}};
        for (const Stranger& one : strangers_) {
            any.push_back({one.fd.get(), POLLIN, 0});
        }
        limit.check(deadline, awaited);
        limit.wait(any, deadline, awaited);
        net::SocketEnd from;
        if (auto peer = os::accept_peer(local_.get())) {
            strangers_.push_back({std::move(peer->fd), nullptr, true});
        } else if (os::Fd fd = net::accept_next(tcp_.get(), from)) {
            strangers_.push_back({std::move(fd), checkpoint_cipher(wire::Cipher::End::kServer, key_)});
        } else if (errno != EAGAIN) {
            throw_with_errno("cannot accept another rank's connection");
        }
    }
}

ByteStream call_rank(const ddlaunch::World& world, const std::string& key, const Contact& contact, std::uint64_t rank,
                     const std::string& name, const WaitLimit& limit, OnRefusal on_refusal) {
    std::unique_ptr<wire::Cipher> cipher = checkpoint_cipher(wire::Cipher::End::kClient, key);
    ByteStream stream(dial_rank(world, contact, holder_name(rank), on_refusal, limit), name, std::move(cipher));
    stream.send(greeting_of(world, contact), limit);
    return stream;
}

// Receivers on this host get the descriptor at once. Remote receivers are served in ascending order of rank, because
// lower ranks have more receivers of their own to pass the image on to.
void serve_image(RankListener& listener, const Image& image, std::uint64_t receivers, const WaitLimit& limit) {
    const worker::Deadline deadline(limit.timeout);
    std::map<std::uint64_t, ByteStream> remote;
    for (; receivers > 0; --receivers) {
        const std::string awaited = std::to_string(receivers) + " of the other ranks to connect to port " +
                                    std::to_string(listener.contact().port);
        auto [stream, rank, is_local] = listener.next(receivers, deadline, awaited, limit);
        if (!is_local) {
            remote.insert_or_assign(rank, std::move(stream));
        } else if (!os::send_whole(stream.fd(), "-", image.fd())) {
            throw_peer_lost("cannot send to " + stream.name());
        }
    }
    for (auto& [rank, stream] : remote) {
        stream.send(image.bytes(), limit);
    }
}

Image fetch_image(const ddlaunch::World& world, const Contact& contact, std::uint64_t rank, const Stamp& stamp,
                  const WaitLimit& limit) {
    const std::string source = "rank " + std::to_string(rank);
    if (os::Fd fd = connect_locally(local_name_of(contact))) {
        ByteStream local(std::move(fd), source);
        local.send(greeting_of(world, contact), limit);
        limit.wait(local.fd(), POLLIN, source);
        os::Fd passed;
        if (char byte = 0; os::receive(local.fd(), &byte, 1, passed) <= 0 || !passed) {
            throw_peer_lost("cannot get a copy from " + source);
        }
        return Image(std::move(passed));
    }
    ByteStream remote = call_rank(world, key_between_ranks(world), contact, rank, "the copy from " + source, limit);
    auto image = Image::read(remote, stamp, limit);
    if (!image && image.error().is_missing) {
        throw_peer_lost(image.error().message);
    }
    if (!image) {
        throw_checkpoint_error(image.error().message);
    }
    return std::move(*image);
}

}  // namespace ddl::state
