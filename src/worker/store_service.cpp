#include "worker/store_service.hpp"

#include <netinet/in.h>
#include <netinet/tcp.h>
#include <poll.h>
#include <sys/eventfd.h>
#include <sys/socket.h>

#include <algorithm>
#include <array>
#include <cerrno>
#include <climits>
#include <exception>
#include <memory>
#include <system_error>
#include <utility>

#include "worker/descriptors.hpp"
#include "worker/quiet_thread.hpp"
#include "worker/tls_keys.hpp"

namespace ddl::worker {
namespace {

// Local ends of all of this process's sockets.
std::set<net::SocketEnd> own_socket_names() {
    std::set<net::SocketEnd> names;
    for (const int fd : open_descriptors()) {
        names.insert(net::own_end(fd));
    }
    return names;
}

}  // namespace

StoreService::StoreService(os::Fd listener, const ServiceOptions& options)
    : options_(options), listener_(std::move(listener)), wake_(::eventfd(0, EFD_CLOEXEC | EFD_NONBLOCK)) {
    net::StoreServerOptions server{.tls_key = store_key()};
    server.requires_tls = !server.tls_key.empty();
    server.adopt_waiting = [this] {
        accept_all();
    };
    server_ = net::StoreServer::open(std::move(server));
    if (!server_ || !wake_) {
        throw std::system_error(errno, std::generic_category(), server_ ? "eventfd" : "epoll_create1");
    }
    thread_ = start_quiet_thread([this] { run(); });
}

StoreService::~StoreService() {
    ask(ending_);
    thread_.join();
}

void StoreService::let_others_leave() {
    ask(leaving_);
    std::unique_lock<std::mutex> lock(mutex_);
    left_.wait(lock, [this] { return !leaving_; });
}

void StoreService::ask(bool& wish) {
    const std::lock_guard<std::mutex> lock(mutex_);
    wish = !over_;
    const std::uint64_t one = 1;
    static_cast<void>(!::write(wake_.get(), &one, sizeof one));
}

void StoreService::run() {
    try {
        while (!drained() || !release()) {
            turn();
        }
    } catch (const std::exception&) {
        // No memory: the program gets what is left, the clients an end of their connections.
    }
    server_.reset();
    listener_.reset();
    const std::lock_guard<std::mutex> lock(mutex_);
    over_ = true;
    leaving_ = false;
    left_.notify_all();
}

void StoreService::turn() {
    const bool paused = !std::exchange(listening_, true);
    const std::chrono::milliseconds left = drain_end_ ? drain_end_->left() : std::chrono::milliseconds(INT_MAX);
    std::array<pollfd, 3> fds{
        {{paused ? -1 : listener_.get(), POLLIN, 0}, {server_->fd(), POLLIN, 0}, {wake_.get(), POLLIN, 0}}};
    ::poll(fds.data(), fds.size(), static_cast<int>((paused ? std::min(left, net::kAcceptPause) : left).count()));
    const auto& [listener, server, wake] = fds;
    if (listener.revents != 0) {
        accept_all();
    }
    if (server.revents != 0) {
        server_->serve();
    }
    if (wake.revents != 0) {
        drain();
    }
}

void StoreService::accept_all() {
    net::SocketEnd peer;
    while (os::Fd fd = net::accept_next(listener_.get(), peer)) {
        constexpr int kOn = 1;
        ::setsockopt(fd.get(), IPPROTO_TCP, TCP_NODELAY, &kOn, sizeof kOn);
        ::setsockopt(fd.get(), SOL_SOCKET, SO_KEEPALIVE, &kOn, sizeof kOn);
        server_->adopt(std::move(fd), peer);
        ++accepted_;
    }
    listening_ = errno == EAGAIN;
}

void StoreService::drain() {
    std::uint64_t count = 0;
    static_cast<void>(!::read(wake_.get(), &count, sizeof count));
    if (!drain_end_) {
        drain_end_.emplace(options_.drain_limit);
    }
    own_ = own_socket_names();
}

// Whoever waits for the others goes on. True if that was the end; else the rest of the limit is for the next time.
bool StoreService::release() {
    options_.drain_limit = drain_end_->left();
    drain_end_.reset();
    const std::lock_guard<std::mutex> lock(mutex_);
    leaving_ = false;
    left_.notify_all();
    return ending_;
}

// Also when all who are left wait for keys: there is nobody left who could set one.
bool StoreService::drained() const {
    return drain_end_ &&
           (drain_end_->passed() || (accepted_ >= options_.expected && !server_->has_active_client(own_)));
}

}  // namespace ddl::worker
