#include "net/send_queue.hpp"

#include <sys/socket.h>
#include <sys/uio.h>

#include <algorithm>
#include <array>
#include <cerrno>
#include <climits>
#include <span>

namespace ddl::net {
namespace {

constexpr int kSendFlags = MSG_NOSIGNAL | MSG_DONTWAIT;

// This function must not be inlined. Its large stack frame would become part of flush(), which would then pay for stack
// probes even when it makes a plain send().
[[gnu::noinline]] ssize_t send_several(int fd, std::span<const wire::SharedBytes> pieces, std::size_t skipped) {
    std::array<iovec, IOV_MAX> parts;
    msghdr message{};
    message.msg_iov = parts.data();
    message.msg_iovlen = std::min(pieces.size(), parts.size());
    for (std::size_t i = 0; i < message.msg_iovlen; ++i) {
        const std::string_view bytes = pieces[i].view().substr(i == 0 ? skipped : 0);
        // The const_cast is safe, because sendmsg() only reads the bytes.
        parts[i] = {const_cast<char*>(bytes.data()), bytes.size()};
    }
    return ::sendmsg(fd, &message, kSendFlags);
}

}  // namespace

void SendQueue::push(wire::SharedBytes piece) {
    if (!piece.empty()) {
        bytes_ += pieces_.emplace_back(std::move(piece)).size();
    }
}

bool SendQueue::flush(int fd) {
    while (!empty()) {
        const std::string_view first = pieces_[front_].view().substr(front_sent_);
        const ssize_t sent = first.size() == bytes_ ? ::send(fd, first.data(), first.size(), kSendFlags)
                                                    : send_several(fd, std::span(pieces_).subspan(front_), front_sent_);
        if (sent < 0) {
            return errno == EAGAIN || errno == EINTR;
        }
        forget(static_cast<std::size_t>(sent));
    }
    return true;
}

std::string SendQueue::take(std::size_t most) {
    std::string taken;
    while (!empty() && taken.size() < most) {
        const std::string_view next = pieces_[front_].view().substr(front_sent_, most - taken.size());
        taken += next;
        forget(next.size());
    }
    return taken;
}

void SendQueue::forget(std::size_t sent) {
    bytes_ -= sent;
    front_sent_ += sent;
    while (front_ < pieces_.size() && front_sent_ >= pieces_[front_].size()) {
        front_sent_ -= std::exchange(pieces_[front_++], {}).size();
    }
    if (2 * front_ >= pieces_.size()) {
        pieces_.erase(pieces_.begin(), pieces_.begin() + static_cast<std::ptrdiff_t>(std::exchange(front_, 0)));
        if (pieces_.capacity() > IOV_MAX) {
            pieces_.shrink_to_fit();
        }
    }
}

}  // namespace ddl::net
