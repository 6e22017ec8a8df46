// Reads the TLS pre-shared keys from a worker's environment.
//
// store_key() and checkpoint_key() return an empty string if there is no key, and load OpenSSL if there is one. They
// throw StoreError for a key that cannot be used.
#pragma once

#include <string>

namespace ddl::worker {

// Returns the store's key from TORCH_TCPSTORE_TLS_PSK or TORCH_TCPSTORE_TLS_PSK_FILE, by PyTorch 2.16's rules.
[[nodiscard]] std::string store_key();
[[nodiscard]] bool is_store_tls_required();

// Returns the key for checkpoint transfers. The agent puts it into the environment if the job has a token.
[[nodiscard]] std::string checkpoint_key();

}  // namespace ddl::worker
