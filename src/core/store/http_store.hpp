// What a request of Horovod's rendezvous does to the store.
//
// Called by core::StoreSessions. The keys are apart from those of TCPStore's clients, which cannot begin as these do.
// A generation has a table of its own, so a restarted round meets nothing of the last one. Pure.
#pragma once

#include <string>

#include "core/store/kv_table.hpp"
#include "wire/http_store.hpp"

namespace ddl::core {

// The whole answer. Each rank deletes its own key of a scope once it is connected to all others, so a scope is empty
// again when a program begins anew in it.
[[nodiscard]] std::string answer_http_store(KvTable& table, ConnectionId connection, wire::HttpStoreRequest request);

}  // namespace ddl::core
