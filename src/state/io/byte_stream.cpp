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

// Reads once, and decrypts straight into `buffer`, which shrinks to the part that is still free. Returns false at the
// end of the stream. Text beyond the buffer has to be copied twice more, so the read is not much larger than the
// buffer.
bool ByteStream::decrypt_more(std::span<char>& buffer, const WaitLimit& limit) {
    constexpr std::size_t kMinReadBytes = std::size_t{16} << 10U;  // The text of one TLS record.
    const std::size_t wanted = std::clamp(buffer.size(), kMinReadBytes, kChunkBytes);
    encrypted_.resize(std::max(encrypted_.size(), wanted));
    const ssize_t count = ::read(fd(), encrypted_.data(), wanted);
    if (count < 0 && errno == EAGAIN) {
        limit.wait(fd(), POLLIN, name_);
        return true;
    }
    if (count <= 0) {
        return count < 0 && errno == EINTR;
    }
    std::string reply;
    const std::size_t missing = buffer.size();
    const bool is_intact =
        cipher_->decrypt_into({encrypted_.data(), static_cast<std::size_t>(count)}, buffer, arrived_, reply);
    // If the reply cannot be sent, the next read reports the lost connection.
    static_cast<void>(worker::send_all(fd(), reply, worker::Deadline(std::chrono::seconds(0))));
    return is_intact || buffer.size() < missing || !arrived_.empty();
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
            if (!decrypt_more(buffer, limit)) {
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
        encrypted_.clear();
        cipher_->encrypt_onto(bytes.substr(at, kChunkBytes), encrypted_);
        send_as_is(encrypted_, limit);
    }
}

}  // namespace ddl::state
