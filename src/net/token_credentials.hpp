// What follows from a job's token: an agent's credentials, and keys for its workers.
//
// Made by run before a job with a token begins, so that a missing library is reported before anything starts. A launch
// without a token loads nothing. The token stays in the result and is said nowhere.
#pragma once

#include <memory>
#include <string>
#include <string_view>

#include "base/result.hpp"
#include "wire/handshake.hpp"

namespace ddl::net {

// `job_id`: as typed, else empty. Error: one line that names the missing library and its package.
[[nodiscard]] Result<std::shared_ptr<const wire::Credentials>> token_credentials(std::string token, std::string job_id);

// Whether this machine's agents can use a token at all; loads OpenSSL.
[[nodiscard]] Result<void> can_use_tokens();

// The path of the copy that the portable packages bring; empty: there is none.
[[nodiscard]] std::string bundled_openssl();

// 64 hex digits that reveal neither the token nor the key for another purpose. Needs can_use_tokens().
[[nodiscard]] std::string derive_key(std::string_view token, std::string_view purpose);

// Random bytes for one handshake.
[[nodiscard]] std::string fresh_nonce();

}  // namespace ddl::net
