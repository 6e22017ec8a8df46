// The pre-shared keys that a worker finds in its environment.
//
// Each function returns an empty text if there is no key, and loads OpenSSL if there is one. They throw StoreError for
// a key that cannot be used.
#pragma once

#include <string>

namespace ddl::worker {

// From TORCH_TCPSTORE_TLS_PSK or TORCH_TCPSTORE_TLS_PSK_FILE, by PyTorch 2.16's rules.
[[nodiscard]] std::string store_key();
[[nodiscard]] bool is_store_tls_required();

// From the agent of a job with a token.
[[nodiscard]] std::string checkpoint_key();

}  // namespace ddl::worker
