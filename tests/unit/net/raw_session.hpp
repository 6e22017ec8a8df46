// Lets a test be one end of a session between agents, and send any bytes within it.
//
// The keys and the TLS are the real ones. As in support.hpp, no call blocks.
#pragma once

#include <memory>
#include <string>

#include "net/keys.hpp"
#include "support.hpp"

namespace ddl::net::test {

inline std::shared_ptr<Keys> keys_with(const std::string& token = "the job's token") {
    EXPECT_TRUE(load_encryption());
    auto keys = std::make_shared<Keys>();
    keys->token = token;
    return keys;
}

class RawSession {
public:
    // Connects as the client, and sends nothing yet.
    explicit RawSession(std::uint16_t port)
        : socket_(port), handshake_(keys_with(), wire::Peer::kUnknown), greeting_(handshake_.greeting()) {
    }
    // Takes an accepted connection as the server.
    explicit RawSession(os::Fd accepted)
        : socket_(std::move(accepted)), handshake_(keys_with()), to_skip_(wire::kProvenSessionMagic.size()) {
    }

    // Sends the next bytes of the client's greeting.
    void greet(std::size_t count = std::string::npos) {
        greeting_.erase(0, socket_.send(greeting_.substr(0, count)));
    }
    // Completes the handshake. Returns false if that fails.
    [[nodiscard]] bool open(Loop& loop) {
        greet();
        wire::HandshakeStep step;
        run_until(loop, [&] {
            std::string bytes = socket_.take();
            bytes.erase(0, bytes.empty() ? 0 : std::exchange(to_skip_, 0));
            step = handshake_.receive(bytes);
            socket_.send(step.reply);
            return step.end.has_value();
        });
        received_ = handshake_.rest();
        cipher_ = handshake_.take_cipher();
        return step.end == wire::HandshakeEnd::kProven;
    }

    void send(std::string_view text) {
        socket_.send(cipher_->encrypt(text));
    }
    // Returns the decrypted bytes that have arrived, without those that gets() has taken.
    const std::string& received() {
        std::string reply;
        EXPECT_TRUE(cipher_->decrypt(socket_.take(), received_, reply));
        return received_;
    }
    // Waits for exactly these bytes, and takes them.
    [[nodiscard]] bool gets(Loop& loop, std::string_view expected) {
        run_until(loop, [&] { return ended() || received().size() >= expected.size(); });
        const bool is_equal = received().starts_with(expected);
        received_.erase(0, expected.size());
        return is_equal;
    }
    [[nodiscard]] bool ended() {
        return socket_.ended();
    }

private:
    RawClient socket_;
    wire::Handshake handshake_;
    std::string greeting_;
    std::size_t to_skip_ = 0;
    std::unique_ptr<wire::Cipher> cipher_;
    std::string received_;
};

}  // namespace ddl::net::test
