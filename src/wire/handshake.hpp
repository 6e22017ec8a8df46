// Opens a session between two agents, or between a command and an agent: the two ends find a key that both have, and
// start TLS with it. README.md in this folder has the bytes.
//
// net/ owns one Handshake for each end of a connection. It feeds in the bytes that arrive, and sends the replies. The
// keys and the cipher come from a Keyring. No session opens without a common key, and none is unencrypted.
#pragma once

#include <array>
#include <cstddef>
#include <cstdint>
#include <memory>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "wire/cipher.hpp"

namespace ddl::wire {

inline constexpr std::array<std::uint8_t, 4> kProvenSessionMagic = {0xDD, 0x4C, 0x41, 0x02};

// The kinds of keys, from the one that proves most to the one that proves least. Each value is its letter on the wire.
enum class KeyKind : char {
    kToken = 't',    // Both ends have the same token.
    kJob = 'j',      // Both ends have been given the key of the same launch.
    kMunge = 'u',    // Slurm's MUNGE has carried the key from one process of a user to another.
    kMeeting = 'm',  // Both ends state the same command and account name, which anybody could guess.
    kPublic = 'p',   // Everybody has this key. Only a job with --allow-users=any accepts it.
};

struct KeyOffer {
    KeyKind kind = KeyKind::kToken;
    std::string hint;  // The client sends this, so that a server with the same key can recognise it.
    std::string key;   // This is never sent.
};

// Tells a client which keys it may offer.
enum class Peer : bool {
    kUnknown,  // The server may not have the job's key yet.
    kMember,   // The server has the job's key, so a client must not accept a guessable key from it.
};

class Keyring {
public:
    Keyring() = default;
    Keyring(const Keyring&) = delete;
    Keyring& operator=(const Keyring&) = delete;
    virtual ~Keyring() = default;

    // Returns the keys that a client offers on one connection, in the order of KeyKind.
    [[nodiscard]] virtual std::vector<KeyOffer> offers(Peer server) const = 0;
    // Returns the key that a client has offered with `hint`, or an empty string if this server does not accept it.
    [[nodiscard]] virtual std::string key_of(KeyKind kind, std::string_view hint) const = 0;
    // Starts TLS. It succeeds only if both ends pass the same key and the same `context`.
    [[nodiscard]] virtual std::unique_ptr<Cipher> encrypt(Cipher::End end, std::string_view key,
                                                          std::string_view context) const = 0;
    // Returns what a refused client must do to get the job's token. It is sent unencrypted, and to anybody.
    [[nodiscard]] virtual std::string remedy() const = 0;
};

enum class HandshakeEnd : std::uint8_t {
    kProven,        // The session begins.
    kNoCommonKey,   // The server accepts none of the client's keys.
    kOtherRelease,  // The other end is an agent that opens its sessions in another way.
    kNoHandshake,   // The other end is no agent, or does not have the key that it has claimed.
};

struct HandshakeStep {
    std::string reply;                // The caller must send these bytes, even if the handshake has failed.
    std::optional<HandshakeEnd> end;  // It is unset while more bytes are needed.
};

class Handshake {
public:
    // Makes the server's end. It is fed the bytes that follow kProvenSessionMagic.
    explicit Handshake(std::shared_ptr<const Keyring> keyring);
    // Makes the client's end. It must send greeting() first.
    Handshake(std::shared_ptr<const Keyring> keyring, Peer server);

    [[nodiscard]] std::string greeting() const;
    // It must not be called again after it has returned an end.
    [[nodiscard]] HandshakeStep receive(std::string_view bytes);

    // After kNoCommonKey at the client, this returns the server's Keyring::remedy().
    [[nodiscard]] const std::string& remedy() const {
        return remedy_;
    }

    // The following three methods are for the session, after kProven.
    [[nodiscard]] KeyKind kind() const {
        return kind_;
    }
    // Returns the decrypted bytes that came behind the handshake. They are the first of the session.
    [[nodiscard]] const std::string& rest() const {
        return input_;
    }
    [[nodiscard]] std::unique_ptr<Cipher> take_cipher() {
        return std::move(cipher_);
    }

private:
    [[nodiscard]] HandshakeStep choose_key();
    [[nodiscard]] HandshakeStep follow_choice();
    [[nodiscard]] HandshakeStep confirm(std::string_view bytes);

    std::shared_ptr<const Keyring> keyring_;
    Cipher::End end_;
    std::vector<KeyOffer> offers_;
    // The client's offers as they are sent. Both ends mix them into the key, so that nobody can remove one on the way.
    std::string encoded_offers_;
    KeyKind kind_ = KeyKind::kToken;
    std::unique_ptr<Cipher> cipher_;  // It is null until the key has been chosen.
    std::string input_;
    std::string remedy_;
};

}  // namespace ddl::wire
