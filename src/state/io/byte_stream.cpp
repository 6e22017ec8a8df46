#include "state/io/byte_stream.hpp"

#include <sys/socket.h>
#include <unistd.h>

#include <algorithm>
#include <cerrno>

#include "worker/stream.hpp"

namespace ddl::state {

void throw_peer_lost(const std::string& what) {
    throw ddlaunch::StoreError(ddlaunch::StoreErrc::kConnection, "checkpoint: " + what + ": connection closed by peer");
}

bool ByteStream::decrypt_more(const WaitLimit& limit) {
    const Result<worker::Transfer> got =
        worker::receive_some(fd(), cipher_.get(), arrived_, worker::Deadline(std::chrono::seconds(0)));
    if (got && *got == worker::Transfer::kTimeout) {
        limit.wait(fd(), POLLIN, name_);
    }
    return got.has_value();
}

bool ByteStream::has_input() {
    const bool is_open =
        worker::receive_some(fd(), cipher_.get(), arrived_, worker::Deadline(std::chrono::seconds(0))).has_value();
    return !is_open || !arrived_.empty();
}

bool ByteStream::fill(std::span<char> buffer, const WaitLimit& limit) {
    limit.check_round();
    while (!buffer.empty()) {
        if (!arrived_.empty()) {
            const std::size_t count = arrived_.copy(buffer.data(), buffer.size());
            arrived_.erase(0, count);
            buffer = buffer.subspan(count);
        } else if (cipher_) {
            if (!decrypt_more(limit)) {
                return false;
            }
        } else if (const ssize_t count = ::read(fd(), buffer.data(), buffer.size()); count > 0) {
            buffer = buffer.subspan(static_cast<std::size_t>(count));
        } else if (count == 0 || errno == ECONNRESET) {
            return false;
        } else if (errno == EAGAIN) {
            limit.wait(fd(), POLLIN, name_);
        } else if (errno != EINTR) {
            throw_with_errno("cannot read " + name_);
        }
    }
    return true;
}

void ByteStream::send_as_is(std::string_view bytes, const WaitLimit& limit) {
    while (!bytes.empty()) {
        limit.check_round();
        const ssize_t count = ::send(fd(), bytes.data(), std::min(bytes.size(), 16 * kChunkBytes), MSG_NOSIGNAL);
        if (count >= 0) {
            bytes.remove_prefix(static_cast<std::size_t>(count));
        } else if (errno == EAGAIN) {
            limit.wait(fd(), POLLOUT, name_);
        } else if (errno != EINTR) {
            throw_peer_lost("cannot send to " + name_);
        }
    }
}

void ByteStream::send(std::string_view bytes, const WaitLimit& limit) {
    if (!cipher_) {
        send_as_is(bytes, limit);
        return;
    }
    for (std::size_t at = 0; at < bytes.size(); at += kChunkBytes) {
        send_as_is(cipher_->encrypt(bytes.substr(at, kChunkBytes)), limit);
    }
}

}  // namespace ddl::state
