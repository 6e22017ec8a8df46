// Stands in for net::Keys where only the handshake's own bytes matter, so that a test needs no OpenSSL.
//
// The cipher hides nothing. Each end begins with its key and a bar, and the other end compares that with its own key.
#pragma once

#include <algorithm>
#include <memory>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "wire/handshake.hpp"

namespace ddl::wire {

class ToyCipher final : public Cipher {
public:
    explicit ToyCipher(std::string_view key) : unsent_(std::string(key) + "|"), awaited_(unsent_) {
    }

    std::string encrypt(std::string_view text) override {
        return std::exchange(unsent_, "").append(text);
    }
    bool decrypt(std::string_view bytes, std::string& text, std::string& /*reply*/) override {
        const std::size_t count = std::min(bytes.size(), awaited_.size());
        if (!awaited_.starts_with(bytes.substr(0, count))) {
            return false;
        }
        awaited_.erase(0, count);
        text += bytes.substr(count);
        return true;
    }

private:
    std::string unsent_;
    std::string awaited_;
};

// A client offers all keys. A server accepts the key with the same kind and hint.
class ToyKeyring final : public Keyring {
public:
    explicit ToyKeyring(std::vector<KeyOffer> keys) : keys_(std::move(keys)) {
    }

    [[nodiscard]] std::vector<KeyOffer> offers(Peer /*server*/) const override {
        return keys_;
    }
    [[nodiscard]] std::string key_of(KeyKind kind, std::string_view hint) const override {
        const auto found = std::ranges::find(keys_, kind, &KeyOffer::kind);
        return found != keys_.end() && found->hint == hint ? found->key : "";
    }
    [[nodiscard]] std::unique_ptr<Cipher> encrypt(Cipher::End /*end*/, std::string_view key,
                                                  std::string_view /*context*/) const override {
        return std::make_unique<ToyCipher>(key);
    }
    [[nodiscard]] std::string remedy() const override {
        return "copy it";
    }

private:
    std::vector<KeyOffer> keys_;
};

}  // namespace ddl::wire
