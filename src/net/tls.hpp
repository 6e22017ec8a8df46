// Provides TLS 1.3 with a pre-shared key, using the machine's OpenSSL 1.1.1 or 3.
//
// OpenSSL is loaded with dlopen() at first use, so neither a launch without encryption nor a program that links the
// worker library depends on it. This code does not use asio. Any thread may call these functions.
#pragma once

#include <memory>
#include <string>
#include <string_view>

#include "base/result.hpp"
#include "wire/cipher.hpp"

namespace ddl::net {

// These PSK identities say what a key is used for. Both ends of a connection must use the same identity.
inline constexpr std::string_view kSessionIdentity = "ddlaunch session 2";
inline constexpr std::string_view kCheckpointIdentity = "ddlaunch checkpoint 1";
// The store's identity is the one that PyTorch 2.16 uses.
inline constexpr std::string_view kStoreIdentity = "torch.distributed.TCPStore.psk.v1";

// Loads OpenSSL. It must have succeeded before any function below is called. Later calls return the result of the
// first. `bundled` is the path of a copy of libssl, which is used if the machine has none. An error is a single line,
// which names the package to install if the library is missing.
[[nodiscard]] Result<void> load_openssl(const std::string& bundled = {});

// Creates one end of a TLS connection. `key` must have 32 to 256 bytes, and `identity` must be one of the constants
// above.
[[nodiscard]] std::unique_ptr<wire::Cipher> open_tls(wire::Cipher::End end, std::string_view key,
                                                     std::string_view identity);

// Returns the HMAC-SHA256 of `text` as 32 raw bytes, or an empty string if OpenSSL refuses to compute it.
[[nodiscard]] std::string hmac_sha256(std::string_view key, std::string_view text);

}  // namespace ddl::net
