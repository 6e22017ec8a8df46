// The interface for encrypting one connection. A Cipher only transforms bytes, and its owner sends and receives them.
//
// net/tls.hpp has the real implementation. A Cipher is not thread-safe.
#pragma once

#include <span>
#include <string>
#include <string_view>

namespace ddl::wire {

class Cipher {
public:
    enum class End : bool { kServer, kClient };

    Cipher() = default;
    Cipher(const Cipher&) = delete;
    Cipher& operator=(const Cipher&) = delete;
    virtual ~Cipher() = default;

    // Encrypts `text`, and returns the bytes to send. The text is buffered until the handshake is complete. A client's
    // first call starts the handshake.
    [[nodiscard]] virtual std::string encrypt(std::string_view text) = 0;

    // Processes received bytes. It appends the decrypted text to `text`, and appends to `reply` the bytes that the
    // caller must send back, even after a failure. Returns false if the peer has another key, has closed the session or
    // has sent invalid data. The connection is then unusable.
    [[nodiscard]] virtual bool decrypt(std::string_view bytes, std::string& text, std::string& reply) = 0;

    // These two functions spare the copies that encrypt() and decrypt() would cost a large transfer. encrypt_onto()
    // appends to `bytes`, whose memory the caller can reuse. decrypt_into() may write the start of the text straight
    // into `room`. It shrinks `room` to the part that is still free, and appends the remaining text to `rest`.
    virtual void encrypt_onto(std::string_view text, std::string& bytes) {
        bytes += encrypt(text);
    }
    [[nodiscard]] virtual bool decrypt_into(std::string_view bytes, std::span<char>& /*room*/, std::string& rest,
                                            std::string& reply) {
        return decrypt(bytes, rest, reply);
    }

    // Whether decrypt() has failed because the server has said that it has no TLS.
    [[nodiscard]] virtual bool is_server_plain() const {
        return false;
    }
};

}  // namespace ddl::wire
