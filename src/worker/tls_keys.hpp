// Finds the TLS pre-shared keys of a worker, in its environment or by asking its agent.
//
// The functions return an empty string if there is no key, and load OpenSSL if there is one. They throw StoreError for
// a key that cannot be used.
#pragma once

#include <cstdint>
#include <string>

#include "worker/deadline.hpp"

namespace ddl::worker {

// Returns the store's key from TORCH_TCPSTORE_TLS_PSK or TORCH_TCPSTORE_TLS_PSK_FILE, by PyTorch 2.16's rules.
[[nodiscard]] std::string store_key();
[[nodiscard]] bool is_store_tls_required();

// Returns the workers' key if an agent serves the store at this address for the current round. That store also admits
// plain clients, so a process that cannot reach its agent or cannot load OpenSSL gets no key instead of an error. The
// function throws if the agent does not answer by the deadline.
[[nodiscard]] std::string agent_store_key(const std::string& host, std::uint16_t port, const Deadline& deadline);

// Returns the key for snapshots and checkpoints that travel between nodes. The agent puts it into the environment, and
// is asked for it if a wrapper has removed it there. Under ddlaunch the function throws if both ways fail, so the key
// is empty only if another launcher has started the ranks.
[[nodiscard]] std::string checkpoint_key();

}  // namespace ddl::worker
