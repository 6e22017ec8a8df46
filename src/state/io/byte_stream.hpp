// A file or a connection through which a state travels, encrypted where there is a cipher.
//
// Calls block within their WaitLimit. A peer that has gone is a lost store's error, so that the failure report does not
// blame this rank.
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
    // `name` is for errors. `arrived`: what has been received already.
    ByteStream(os::Fd fd, std::string name, std::unique_ptr<wire::Cipher> cipher = nullptr, std::string arrived = {})
        : fd_(std::move(fd)), name_(std::move(name)), cipher_(std::move(cipher)), arrived_(std::move(arrived)) {
    }

    [[nodiscard]] bool fill(std::span<char> buffer, const WaitLimit& limit);  // false: the end came first
    void send(std::string_view bytes, const WaitLimit& limit);
    [[nodiscard]] bool has_input();  // bytes or the end have arrived on a connection; does not block

    [[nodiscard]] int fd() const {
        return fd_.get();
    }
    [[nodiscard]] const std::string& name() const {
        return name_;
    }

private:
    [[nodiscard]] bool decrypt_more(const WaitLimit& limit);
    void send_as_is(std::string_view bytes, const WaitLimit& limit);

    os::Fd fd_;
    std::string name_;
    std::unique_ptr<wire::Cipher> cipher_;
    std::string arrived_;
};

}  // namespace ddl::state
