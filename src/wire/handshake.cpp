#include "wire/handshake.hpp"

#include <utility>

namespace ddl::wire {
namespace {

constexpr std::string_view kPurpose = "ddlaunch agent session 2";
constexpr char kAccepted = 'y';
constexpr char kDenied = 'n';

std::string field(std::string_view text) {
    std::string bytes;
    bytes += static_cast<char>(text.size() & 0xFFU);
    bytes += static_cast<char>(text.size() >> 8U);
    return bytes.append(text);
}

// Takes values off the front of some bytes; remembers when there were too few, or a length above its limit (which makes
// them too few for good).
class HandshakeReader {
public:
    explicit HandshakeReader(std::string_view bytes) : left_(bytes) {
    }

    std::string take(std::size_t count) {
        if (bad_ || left_.size() < count) {
            short_ = true;
            return {};
        }
        const std::string_view taken = left_.substr(0, count);
        left_.remove_prefix(count);
        return std::string(taken);
    }
    char letter() {
        const std::string taken = take(1);
        return taken.empty() ? '\0' : taken.front();
    }
    std::string text(std::size_t most) {
        const std::string size = take(2);
        if (size.empty()) {
            return {};
        }
        const auto count = static_cast<std::size_t>(static_cast<std::uint8_t>(size[0])) |
                           static_cast<std::size_t>(static_cast<std::uint8_t>(size[1])) << 8U;
        bad_ = bad_ || count > most;
        return take(count);
    }

    [[nodiscard]] bool bad() const {
        return bad_;
    }
    [[nodiscard]] bool incomplete() const {
        return short_;
    }
    [[nodiscard]] std::string left() const {
        return std::string(left_);
    }

private:
    std::string_view left_;
    bool short_ = false;
    bool bad_ = false;
};

// What each side sends of itself.
struct Claim {
    std::string job;
    std::string proof;
};

Claim take_claim(HandshakeReader& fields) {
    std::string job = fields.text(kMaxJobIdBytes);
    return {std::move(job), fields.text(kMaxProofBytes)};
}

// Where no whole claim has come: more is waited for, or it never becomes one.
HandshakeStep without_claim(const HandshakeReader& fields) {
    return fields.bad() ? HandshakeStep{{}, HandshakeEnd::kNoHandshake} : HandshakeStep{};
}

}  // namespace

Handshake::Handshake(Role role, std::shared_ptr<const Credentials> credentials, std::string nonce)
    : credentials_(std::move(credentials)),
      awaited_(role == Role::kDials ? Awaited::kChallenge : Awaited::kGreeting),
      role_(role) {
    (role == Role::kDials ? dialler_nonce_ : answerer_nonce_) = std::move(nonce);
    (role == Role::kDials ? dialler_job_ : answerer_job_) = credentials_->job_id;
}

std::string Handshake::greeting() {
    const std::string magic(kProvenSessionMagic.begin(), kProvenSessionMagic.end());
    const std::string text = credentials_->kind + dialler_nonce_;
    if (!credentials_->encrypt) {
        return magic + text;
    }
    cipher_ = credentials_->encrypt(Cipher::End::kClient);
    return magic + kEncrypted + cipher_->encrypt(text);
}

// What is proved: nobody can use it for another connection, in the other direction, or for another job.
std::string Handshake::text(Role prover) const {
    std::string text(kPurpose);
    text += static_cast<char>(prover);
    text += credentials_->kind;
    text += dialler_nonce_ + answerer_nonce_ + field(dialler_job_);
    return prover == Role::kDials ? text : text + field(answerer_job_);
}

HandshakeEnd Handshake::end_of_proven() const {
    const bool other_job = !dialler_job_.empty() && !answerer_job_.empty() && dialler_job_ != answerer_job_;
    return other_job ? HandshakeEnd::kOtherJob : HandshakeEnd::kProven;
}

HandshakeStep Handshake::receive(std::string_view bytes) {
    const bool is_first = !bytes.empty() && !std::exchange(has_heard_, true);
    if (!is_first || !credentials_->encrypt) {
        return cipher_ ? receive_encrypted(bytes) : receive_text(bytes);
    }
    if (bytes.front() != kEncrypted) {
        // A token is never proved outside TLS. Any other first byte is judged as the other end's kind of credentials.
        cipher_.reset();
        return bytes.front() == credentials_->kind ? HandshakeStep{{}, HandshakeEnd::kNoHandshake}
                                                   : receive_text(bytes);
    }
    if (role_ == Role::kDials) {
        return receive_encrypted(bytes.substr(1));
    }
    cipher_ = credentials_->encrypt(Cipher::End::kServer);
    HandshakeStep step = receive_encrypted(bytes.substr(1));
    step.reply.insert(0, 1, kEncrypted);
    return step;
}

HandshakeStep Handshake::receive_encrypted(std::string_view bytes) {
    std::string text;
    std::string reply;
    if (!cipher_->decrypt(bytes, text, reply)) {
        return {std::move(reply), HandshakeEnd::kWrongSecret};
    }
    const HandshakeStep step = receive_text(text);
    return {reply + cipher_->encrypt(step.reply), step.end};
}

HandshakeStep Handshake::receive_text(std::string_view text) {
    input_ += text;
    switch (awaited_) {
        case Awaited::kGreeting:
            return greeted();
        case Awaited::kChallenge:
            return challenged();
        case Awaited::kProof:
            return proved();
        case Awaited::kVerdict:
            break;
    }
    return judged();
}

HandshakeStep Handshake::greeted() {
    HandshakeReader fields(input_);
    const char kind = fields.letter();
    if (!fields.incomplete() && kind != credentials_->kind) {
        return {std::string(1, credentials_->kind), HandshakeEnd::kNoSecret};
    }
    std::string nonce = fields.take(kNonceBytes);
    if (fields.incomplete()) {
        return {};
    }
    dialler_nonce_ = std::move(nonce);
    input_ = fields.left();
    awaited_ = Awaited::kProof;
    return {credentials_->kind + answerer_nonce_, {}};
}

HandshakeStep Handshake::challenged() {
    HandshakeReader fields(input_);
    const char kind = fields.letter();
    if (!fields.incomplete() && kind != credentials_->kind) {
        const bool letter = kind == kNoProofs || (kind >= 'A' && kind <= 'Z');
        return {{}, letter ? HandshakeEnd::kNoSecret : HandshakeEnd::kNoHandshake};
    }
    std::string nonce = fields.take(kNonceBytes);
    if (fields.incomplete()) {
        return {};
    }
    answerer_nonce_ = std::move(nonce);
    input_ = fields.left();
    awaited_ = Awaited::kVerdict;
    return {field(dialler_job_) + field(credentials_->prove(text(Role::kDials))), {}};
}

HandshakeStep Handshake::proved() {
    HandshakeReader fields(input_);
    Claim claim = take_claim(fields);
    if (fields.incomplete()) {
        return without_claim(fields);
    }
    dialler_job_ = std::move(claim.job);
    if (!credentials_->holds(text(Role::kDials), claim.proof)) {
        return {std::string(1, kDenied), HandshakeEnd::kWrongSecret};
    }
    input_ = fields.left();
    return {kAccepted + field(answerer_job_) + field(credentials_->prove(text(Role::kAnswers))), end_of_proven()};
}

HandshakeStep Handshake::judged() {
    HandshakeReader fields(input_);
    const char verdict = fields.letter();
    if (!fields.incomplete() && verdict != kAccepted) {
        return {{}, verdict == kDenied ? HandshakeEnd::kWrongSecret : HandshakeEnd::kNoHandshake};
    }
    Claim claim = take_claim(fields);
    if (fields.incomplete()) {
        return without_claim(fields);
    }
    answerer_job_ = std::move(claim.job);
    if (!credentials_->holds(text(Role::kAnswers), claim.proof)) {
        return {{}, HandshakeEnd::kWrongSecret};
    }
    input_ = fields.left();
    return {{}, end_of_proven()};
}

std::string Handshake::explain(HandshakeEnd end) const {
    const std::string& own = role_ == Role::kDials ? dialler_job_ : answerer_job_;
    const std::string& other = role_ == Role::kDials ? answerer_job_ : dialler_job_;
    switch (end) {
        case HandshakeEnd::kNoSecret:
            return std::string(proves_nothing(credentials_->kind));
        case HandshakeEnd::kWrongSecret:
            return credentials_->kind == kByMunge
                       ? "failed MUNGE authentication as this user; start all agents as one user, and compare the "
                         "hosts' clocks"
                       : "has another token; give all nodes the same --token-file or DDLAUNCH_TOKEN";
        case HandshakeEnd::kOtherJob:
            return "belongs to job " + other + ", this one to " + own + "; check --rdzv-id and the endpoint";
        case HandshakeEnd::kNoHandshake:
        case HandshakeEnd::kProven:
            break;
    }
    return "sent an invalid reply during token authentication";
}

std::string_view proves_nothing(char kind) {
    return kind == kByMunge
               ? "does not authenticate with MUNGE, but this one does; give all nodes the same DDLAUNCH_TOKEN"
               : "has no token, but this one has; give all nodes the same --token-file or DDLAUNCH_TOKEN";
}

std::string_view proves_too_much(char kind) {
    return kind == kByMunge
               ? "authenticates with MUNGE, but this one does not; give all nodes the same DDLAUNCH_TOKEN"
               : "has a token, but this one has none; give all nodes the same --token-file or DDLAUNCH_TOKEN";
}

bool same_in_constant_time(std::string_view a, std::string_view b) {
    if (a.size() != b.size()) {
        return false;
    }
    volatile unsigned difference = 0;
    for (std::size_t i = 0; i < a.size(); ++i) {
        difference =
            difference | static_cast<unsigned>(static_cast<unsigned char>(a[i]) ^ static_cast<unsigned char>(b[i]));
    }
    return difference == 0;
}

}  // namespace ddl::wire
