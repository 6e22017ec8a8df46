// TLS 1.3 with a pre-shared key, by the machine's OpenSSL 1.1.1 or 3.
//
// The library is loaded at first use, so that neither a plain launch nor a program that links the worker library needs
// it. Free of asio. All functions may be called from any thread.
#pragma once

#include <memory>
#include <string>
#include <string_view>

#include "base/result.hpp"
#include "wire/cipher.hpp"

namespace ddl::net {

// Identities say what a key is for. Both ends must name the same.
inline constexpr std::string_view kSessionIdentity = "ddlaunch session 1";
inline constexpr std::string_view kCheckpointIdentity = "ddlaunch checkpoint 1";
inline constexpr std::string_view kStoreIdentity = "torch.distributed.TCPStore.psk.v1";  // PyTorch 2.16's

// Must have succeeded before any function below is called. The first call decides. `bundled`: the path of a copy for
// machines that have none. Error: one line that names the package.
[[nodiscard]] Result<void> load_openssl(const std::string& bundled = {});

// `key`: 32 to 256 bytes. `identity`: one of the constants above.
[[nodiscard]] std::unique_ptr<wire::Cipher> open_tls(wire::Cipher::End end, std::string_view key,
                                                     std::string_view identity);

// Empty if the library refuses to compute it.
[[nodiscard]] std::string hmac_sha256(std::string_view key, std::string_view text);

}  // namespace ddl::net
