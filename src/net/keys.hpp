// Holds the keys with which one agent, or one command, opens and accepts sessions.
//
// All connections of a process share one Keys, so a change applies to each later handshake. run::JobAccess makes those
// changes. No key and no token ever appears in a message for people.
#pragma once

#include <memory>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "base/result.hpp"
#include "net/munge.hpp"
#include "wire/handshake.hpp"

namespace ddl::net {

// Loads OpenSSL, which everything below needs. The error is one line that names the missing library and its package.
[[nodiscard]] Result<void> load_encryption();

// Returns the path of the copy of OpenSSL that the portable packages bring, or an empty string if there is none.
[[nodiscard]] std::string bundled_openssl();

// Returns 64 hex digits that reveal neither the secret nor its key for another purpose.
[[nodiscard]] std::string derive_key(std::string_view secret, std::string_view purpose);

// Returns 32 random bytes. It does not need OpenSSL.
[[nodiscard]] std::string fresh_nonce();

// Returns a new key for one launch. Whoever learns it can derive neither the token nor the key of another launch.
[[nodiscard]] std::string fresh_job_key(std::string_view token);

// The owner sets the members. An empty secret is neither offered nor accepted.
class Keys final : public wire::Keyring {
public:
    std::string token;
    std::string job_key;
    std::optional<Munge> munge;
    // The command and the account name, if this agent may meet nodes with which it has no secret in common.
    std::string meeting_text;
    bool has_public_key = false;
    // If this is true, the job's key, MUNGE and meetings no longer open a session.
    bool needs_token = false;
    bool is_gathering = true;  // The job's first round has not begun.
    std::string how_to_get_token;

    [[nodiscard]] std::vector<wire::KeyOffer> offers(wire::Peer server) const override;
    [[nodiscard]] std::string key_of(wire::KeyKind kind, std::string_view hint) const override;
    [[nodiscard]] std::unique_ptr<wire::Cipher> encrypt(wire::Cipher::End end, std::string_view key,
                                                        std::string_view context) const override;
    [[nodiscard]] std::string remedy() const override;

private:
    [[nodiscard]] std::string shared_key(wire::KeyKind kind) const;
};

}  // namespace ddl::net
