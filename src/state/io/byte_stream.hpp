// ByteStream transfers the bytes of a checkpoint or snapshot through a file or a socket. It encrypts them if it is
// given a cipher.
//
// Calls block for as long as their WaitLimit allows. A peer that has disconnected is reported like a lost connection to
// the store (StoreError, kConnection), so that the job's failure report does not blame this rank.
#pragma once

#include <memory>
#include <span>
#include <string>
#include <string_view>
#include <utility>

#include "state/io/io.hpp"
#include "wire/cipher.hpp"

namespace ddl::state {

[[noreturn]] void throw_peer_lost(const std::string& what);

class ByteStream {
public:
    // `name` describes the file or the peer in error messages. `arrived` holds any bytes that the caller has already
    // received from `fd`, and is read first.
    ByteStream(os::Fd fd, std::string name, std::unique_ptr<wire::Cipher> cipher = nullptr, std::string arrived = {})
        : fd_(std::move(fd)), name_(std::move(name)), cipher_(std::move(cipher)), arrived_(std::move(arrived)) {
    }

    // Reads until `buffer` is full. Returns false if the stream ends first.
    [[nodiscard]] bool fill(std::span<char> buffer, const WaitLimit& limit);
    void send(std::string_view bytes, const WaitLimit& limit);
    // Returns whether the socket has bytes to read or was closed by the peer. It does not block.
    [[nodiscard]] bool has_input();

    [[nodiscard]] int fd() const {
        return fd_.get();
    }
    [[nodiscard]] const std::string& name() const {
        return name_;
    }

private:
    [[nodiscard]] bool decrypt_more(std::span<char>& buffer, const WaitLimit& limit);
    void send_as_is(std::string_view bytes, const WaitLimit& limit);

    os::Fd fd_;
    std::string name_;
    std::unique_ptr<wire::Cipher> cipher_;
    std::string arrived_;
    // The encrypted bytes of one read or one write. The memory is reused, because new memory costs a page fault per
    // page.
    std::string encrypted_;
};

}  // namespace ddl::state
