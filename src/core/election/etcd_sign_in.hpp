// Holds the authentication token that calls to etcd carry, and decides when a new token is needed.
//
// EtcdElection owns this object. If the job names an etcd user, EtcdElection signs in whenever there is no token.
// Sign-ins are numbered, because several calls may be in flight with a token that etcd refuses, and their late refusals
// must not discard the next token.
#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <utility>

namespace ddl::core {

class EtcdSignIn {
public:
    // Returns the token, or nullopt if a sign-in is needed. An empty token means that etcd has authentication turned
    // off, which is assumed until etcd refuses a call.
    [[nodiscard]] const std::optional<std::string>& token() const {
        return token_;
    }
    [[nodiscard]] std::uint64_t number() const {
        return number_;
    }

    // Records the token from the reply to a sign-in. `token` is nullopt if the reply was unreadable.
    void on_reply(std::optional<std::string> token) {
        token_ = std::move(token);
        accepted_ = false;
        ++number_;
    }
    void on_not_enabled() {
        token_ = "";
        ++number_;
    }
    void on_accepted() {
        accepted_ = true;
    }
    void discard(std::uint64_t sign_in) {
        if (sign_in == number_) {
            token_.reset();
        }
    }
    // Discards the token of sign-in number `sign_in`, which etcd has refused. Returns true if that token had merely
    // expired or was already replaced, so that the caller may sign in again without a pause.
    [[nodiscard]] bool on_refused(std::uint64_t sign_in) {
        discard(sign_in);
        return sign_in != number_ || std::exchange(accepted_, false);
    }

private:
    std::optional<std::string> token_;
    std::uint64_t number_ = 0;
    bool accepted_ = false;
};

}  // namespace ddl::core
