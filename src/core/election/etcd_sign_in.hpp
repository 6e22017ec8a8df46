// The token that calls to etcd carry, and when another is needed.
//
// Owned by EtcdElection, which signs in while there is none if the job names a user. Sign-ins are numbered: several
// calls may be under way with a token that is refused, and their refusals must not discard the next one.
#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <utility>

namespace ddl::core {

class EtcdSignIn {
public:
    // Empty: etcd has authentication turned off, until it refuses a call.
    [[nodiscard]] const std::optional<std::string>& token() const {
        return token_;
    }
    [[nodiscard]] std::uint64_t number() const {
        return number_;
    }

    // nullopt: the reply was unreadable.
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
    // Discards it. True: it has only become too old, so the next one may be asked for without a pause.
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
