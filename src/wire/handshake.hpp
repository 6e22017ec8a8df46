// How two agents prove to each other, before either says anything else, that they belong to one job.
//
// One Handshake for each end of a connection, owned by net/: it is fed the bytes that come and says what to send. Both
// ends draw a nonce, and each proves a text of both nonces, its own role and the job's id; the end that dialled goes
// first, so that whoever merely connects learns nothing that depends on the secret. Pure: nonces and proofs come from
// outside. An end that has credentials never goes on without a proof of the other (README.md in this folder). With a
// token all of this is sent within TLS, which the session then goes on with.
#pragma once

#include <array>
#include <cstddef>
#include <cstdint>
#include <functional>
#include <memory>
#include <optional>
#include <string>
#include <string_view>

#include "wire/cipher.hpp"

namespace ddl::wire {

inline constexpr std::array<std::uint8_t, 4> kProvenSessionMagic = {0xDD, 0x4C, 0x41, 0x02};
inline constexpr std::size_t kNonceBytes = 32;
inline constexpr std::size_t kMaxProofBytes = 2048;
inline constexpr std::size_t kMaxJobIdBytes = 256;
inline constexpr char kByToken = 'T';
inline constexpr char kByMunge = 'M';
inline constexpr char kEncrypted = 'E';  // in place of the kind: TLS follows, and the handshake within it
inline constexpr char kNoProofs = '-';   // the answer of an agent that has no credentials

// What an agent proves itself with; the same for all its connections.
struct Credentials {
    char kind = kByToken;  // both ends must have the same
    std::string job_id;    // as it was typed; empty: any job's
    std::function<std::string(std::string_view text)> prove;
    std::function<bool(std::string_view text, std::string_view proof)> holds;
    std::function<std::unique_ptr<Cipher>(Cipher::End)> encrypt{};  // unset: the session is not encrypted
};

// What is wrong, for people, with an agent that proves nothing where this one does by `kind`, and with one that offers
// proofs of that kind where this one has none.
[[nodiscard]] std::string_view proves_nothing(char kind);
[[nodiscard]] std::string_view proves_too_much(char kind);

enum class HandshakeEnd : std::uint8_t {
    kProven,       // both have: the session begins
    kNoSecret,     // the other end has no credentials, or others than these
    kWrongSecret,  // a proof does not hold
    kOtherJob,     // the proofs hold, but the other end belongs to another job
    kNoHandshake,  // these bytes are none
};

struct HandshakeStep {
    std::string reply;                // to be sent, whatever the end is
    std::optional<HandshakeEnd> end;  // none: wait for more
};

class Handshake {
public:
    enum class Role : char { kDials = 'd', kAnswers = 'a' };

    // `nonce`: kNonceBytes that were never used before.
    Handshake(Role role, std::shared_ptr<const Credentials> credentials, std::string nonce);

    // What the end that has dialled sends first.
    [[nodiscard]] std::string greeting();
    // The end that answers is fed what follows kProvenSessionMagic. Not to be called again after an end.
    [[nodiscard]] HandshakeStep receive(std::string_view bytes);

    // Bytes that came behind the handshake: the session's first ones.
    [[nodiscard]] const std::string& rest() const {
        return input_;
    }
    // For the session, after kProven; null: it is not encrypted.
    [[nodiscard]] std::unique_ptr<Cipher> take_cipher() {
        return std::move(cipher_);
    }
    // One line about an end but kProven, for people: "has another token; …". The other end is its subject.
    [[nodiscard]] std::string explain(HandshakeEnd end) const;

private:
    enum class Awaited : std::uint8_t { kGreeting, kChallenge, kProof, kVerdict };

    [[nodiscard]] HandshakeStep receive_encrypted(std::string_view bytes);
    [[nodiscard]] HandshakeStep receive_text(std::string_view text);
    [[nodiscard]] HandshakeStep greeted();
    [[nodiscard]] HandshakeStep challenged();
    [[nodiscard]] HandshakeStep proved();
    [[nodiscard]] HandshakeStep judged();
    [[nodiscard]] std::string text(Role prover) const;
    [[nodiscard]] HandshakeEnd end_of_proven() const;

    std::shared_ptr<const Credentials> credentials_;
    std::unique_ptr<Cipher> cipher_;
    bool has_heard_ = false;  // a byte from the other end
    Awaited awaited_;
    std::string input_;
    std::string dialler_nonce_;
    std::string answerer_nonce_;
    std::string dialler_job_;
    std::string answerer_job_;
    Role role_;
};

// Takes the same time wherever the texts differ, so that a proof cannot be guessed byte by byte.
[[nodiscard]] bool same_in_constant_time(std::string_view a, std::string_view b);

}  // namespace ddl::wire
