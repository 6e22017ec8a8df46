#include "net/listener.hpp"

#include <fcntl.h>
#include <sys/socket.h>

#include <cerrno>
#include <system_error>
#include <utility>

#include "net/port_owner.hpp"

namespace ddl::net {
namespace {

constexpr int kAcceptsPerTurn = 64;
constexpr auto kBatchTime = std::chrono::milliseconds(100);

std::string failure_text(Reach reach, std::uint16_t port, bool port_is_agreed, int error) {
    const std::string where = reach == Reach::kEverywhere ? "all addresses" : "127.0.0.1";
    std::string text =
        "cannot listen on port " + std::to_string(port) + " (" + where + "): " + std::generic_category().message(error);
    if (error == EADDRINUSE) {
        const std::string owner = port_owner(port);
        text += owner.empty() ? "" : ", held by " + owner;
        text += owner.empty() ? "; " : "; end it, or ";
        text += port_is_agreed ? "choose another port on all nodes" : "choose another port";
        const bool second_agent = port_is_agreed && owner.find("ddlaunch") != std::string::npos;
        text += second_agent ? "; for another agent of that job on this machine: --rdzv-conf is_host=0" : "";
    } else if (error == EACCES) {
        text += "; ports below 1024 need privileges, choose a higher one";
    }
    return text;
}

}  // namespace

std::string accept_failure(std::uint16_t port, int error) {
    return "port " + std::to_string(port) +
           ": cannot accept connections for the moment: " + std::generic_category().message(error) +
           "; raise the limit of open files (ulimit -n)";
}

Result<std::unique_ptr<Listener>> Listener::bind(Loop& loop, Reach reach, std::uint16_t port, bool port_is_agreed) {
    os::Fd fd = bound_socket(reach, port);
    if (!fd) {
        return fail(failure_text(reach, port, port_is_agreed, errno));
    }
    if (port == 0) {
        // The kernel gives a port of its own choice away when listening ends; one that was asked for stays ours.
        port = own_end(fd.get()).port;
        os::Fd fixed = bound_socket(reach, port);
        if (!fixed) {
            return fail(failure_text(reach, port, port_is_agreed, errno));
        }
        fd = std::move(fixed);
    }
    return std::make_unique<Listener>(loop, reach, port, std::move(fd));
}

Listener::Listener(Loop& loop, Reach reach, std::uint16_t port, os::Fd fd)
    : loop_(loop), reach_(reach), port_(port), fd_(std::move(fd)), pause_(loop) {
}

Result<void> Listener::open(ListenerCallbacks callbacks, std::chrono::seconds silence_limit) {
    tune_socket(fd_.get(), silence_limit);  // accepted sockets inherit it
    if (::listen(fd_.get(), kBacklog) != 0) {
        return fail(failure_text(reach_, port_, false, errno));
    }
    callbacks_ = std::make_shared<const ListenerCallbacks>(std::move(callbacks));
    watch();
    return {};
}

void Listener::close() {
    if (callbacks_ == nullptr) {
        return;  // not open; shutting such a socket down would spoil it
    }
    watch_.reset();
    pause_.cancel();
    callbacks_.reset();
    ::shutdown(fd_.get(), SHUT_RDWR);  // ends listening on Linux, and leaves the socket bound
}

void Listener::watch() {
    watch_ = loop_.watch_readable(fd_.get(), [this] { accept_waiting(); });
}

void Listener::accept_waiting() {
    const std::weak_ptr<const ListenerCallbacks> still_open = callbacks_;
    for (int turn = 0; turn < kAcceptsPerTurn; ++turn) {
        SocketEnd peer;
        os::Fd fd = accept_below_ceiling(peer);
        if (fd) {
            const auto callbacks = still_open.lock();
            callbacks->accepted(std::move(fd), std::move(peer.address));
        } else {
            if (errno != EAGAIN) {
                pause(errno);
            } else if (std::exchange(expects_flood_, false)) {
                watch_after(kBatchTime);
            }
            return;
        }
        if (still_open.expired()) {
            return;  // closed or destroyed in the callback
        }
    }
}

// Each new descriptor is the lowest that is free: open(2).
os::Fd Listener::accept_below_ceiling(SocketEnd& peer) {
    const int ceiling = callbacks_->descriptor_ceiling;
    if (has_neared_ceiling_ && os::Fd(::fcntl(fd_.get(), F_DUPFD_CLOEXEC, 0)).get() >= ceiling) {
        errno = EMFILE;
        return {};
    }
    os::Fd fd = accept_next(fd_.get(), peer);
    has_neared_ceiling_ = has_neared_ceiling_ || fd.get() >= ceiling - 1;
    return fd;
}

void Listener::watch_after(Duration wait) {
    watch_.reset();
    pause_.start(wait, [this] { watch(); });
}

void Listener::pause(int error) {
    watch_after(kAcceptPause);
    if (!warned_ && callbacks_->warn) {
        warned_ = true;
        callbacks_->warn(accept_failure(port_, error));
    }
}

}  // namespace ddl::net
