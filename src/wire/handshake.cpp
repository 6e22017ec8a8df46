#include "wire/handshake.hpp"

#include <algorithm>
#include <utility>

namespace ddl::wire {
namespace {

constexpr char kOffers = 'k';
constexpr char kRefusal = 'n';
constexpr char kConfirmation = 'y';
// A server sends this to a client whose handshake it does not know.
constexpr char kUnknownHandshake = 'T';
// An agent whose release has another handshake answers ours with one of these bytes.
constexpr std::string_view kAnswersOfOtherReleases = "TM-";

constexpr std::size_t kLengthBytes = 2;
constexpr std::size_t kMaxFieldBytes = 4096;

// Returns the text behind its length, which is a little-endian u16.
std::string field(std::string_view text) {
    text = text.substr(0, kMaxFieldBytes);
    return std::string{static_cast<char>(text.size() & 0xFFU), static_cast<char>(text.size() >> 8U)}.append(text);
}

// A letter that is followed by a field.
struct Item {
    enum class State : std::uint8_t { kIncomplete, kTooLong, kWhole };

    State state = State::kIncomplete;
    std::string_view text{};
    std::string_view rest{};
};

Item item_at_start(std::string_view bytes) {
    if (bytes.size() < 1 + kLengthBytes) {
        return {};
    }
    const std::size_t size = static_cast<std::uint8_t>(bytes[1]) + 256U * static_cast<std::uint8_t>(bytes[2]);
    bytes.remove_prefix(1 + kLengthBytes);
    if (size > kMaxFieldBytes) {
        return {Item::State::kTooLong};
    }
    return size > bytes.size() ? Item{} : Item{Item::State::kWhole, bytes.substr(0, size), bytes.substr(size)};
}

HandshakeStep without_item(const Item& item) {
    return item.state == Item::State::kTooLong ? HandshakeStep{{}, HandshakeEnd::kNoHandshake} : HandshakeStep{};
}

}  // namespace

Handshake::Handshake(std::shared_ptr<const Keyring> keyring)
    : keyring_(std::move(keyring)), end_(Cipher::End::kServer) {
}

Handshake::Handshake(std::shared_ptr<const Keyring> keyring, Peer server)
    : keyring_(std::move(keyring)), end_(Cipher::End::kClient), offers_(keyring_->offers(server)) {
    for (const KeyOffer& offer : offers_) {
        encoded_offers_ += static_cast<char>(offer.kind) + field(offer.hint);
    }
}

std::string Handshake::greeting() const {
    return std::string(kProvenSessionMagic.begin(), kProvenSessionMagic.end()) + kOffers + field(encoded_offers_);
}

HandshakeStep Handshake::receive(std::string_view bytes) {
    if (cipher_) {
        return confirm(bytes);
    }
    input_ += bytes;
    if (input_.empty()) {
        return {};
    }
    return end_ == Cipher::End::kServer ? choose_key() : follow_choice();
}

// The server takes the first key that it accepts. The client sends nothing more until it has heard the choice.
HandshakeStep Handshake::choose_key() {
    if (input_.front() != kOffers) {
        return {{kUnknownHandshake}, HandshakeEnd::kOtherRelease};
    }
    const Item all = item_at_start(input_);
    if (all.state != Item::State::kWhole) {
        return without_item(all);
    }
    std::string_view left = all.text;
    // Each kind gets one try, because checking a MUNGE credential blocks the server.
    for (std::string tried; !left.empty(); tried += static_cast<char>(kind_)) {
        const Item offer = item_at_start(left);
        if (offer.state != Item::State::kWhole || tried.find(left.front()) != std::string::npos || !all.rest.empty()) {
            return {{}, HandshakeEnd::kNoHandshake};
        }
        kind_ = static_cast<KeyKind>(left.front());
        if (const std::string key = keyring_->key_of(kind_, offer.text); !key.empty()) {
            cipher_ = keyring_->encrypt(end_, key, all.text);
            input_.clear();
            return {{static_cast<char>(kind_)}, {}};
        }
        left = offer.rest;
    }
    return {kRefusal + field(keyring_->remedy()), HandshakeEnd::kNoCommonKey};
}

HandshakeStep Handshake::follow_choice() {
    if (input_.front() == kRefusal) {
        const Item refusal = item_at_start(input_);
        if (refusal.state != Item::State::kWhole) {
            return without_item(refusal);
        }
        remedy_ = refusal.text;
        return {{}, HandshakeEnd::kNoCommonKey};
    }
    kind_ = static_cast<KeyKind>(input_.front());
    const auto chosen = std::ranges::find(offers_, kind_, &KeyOffer::kind);
    if (input_.size() > 1 || chosen == offers_.end()) {
        const bool is_agent = input_.size() == 1 && kAnswersOfOtherReleases.find(input_) != std::string_view::npos;
        return {{}, is_agent ? HandshakeEnd::kOtherRelease : HandshakeEnd::kNoHandshake};
    }
    cipher_ = keyring_->encrypt(end_, chosen->key, encoded_offers_);
    input_.clear();
    return {cipher_->encrypt({&kConfirmation, 1}), {}};
}

// Each end sends one byte within TLS, the client first. An end that receives it knows that the other has the key.
HandshakeStep Handshake::confirm(std::string_view bytes) {
    HandshakeStep step;
    if (!cipher_->decrypt(bytes, input_, step.reply) || (!input_.empty() && input_.front() != kConfirmation)) {
        step.end = HandshakeEnd::kNoHandshake;
    } else if (!input_.empty()) {
        input_.erase(0, 1);
        step.reply += end_ == Cipher::End::kServer ? cipher_->encrypt({&kConfirmation, 1}) : "";
        step.end = HandshakeEnd::kProven;
    }
    return step;
}

}  // namespace ddl::wire
