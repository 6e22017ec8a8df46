#include "core/store/http_store.hpp"

#include <utility>

namespace ddl::core {
namespace {

using Method = wire::HttpStoreRequest::Method;

std::string get(KvTable& table, ConnectionId connection, std::string key) {
    const KvResult there = table.apply(connection, wire::op::Check{{key}});
    if (there.replies.front().reply != wire::Reply(wire::reply::Byte{wire::reply::kReady})) {
        return wire::http_reply(404);
    }
    const KvResult got = table.apply(connection, wire::op::Get{std::move(key)});
    return wire::http_reply(200, std::get<wire::reply::Blob>(got.replies.front().reply).value.copy());
}

}  // namespace

std::string answer_http_store(KvTable& table, ConnectionId connection, wire::HttpStoreRequest request) {
    std::string key = "http:" + request.path;
    switch (request.method) {
        case Method::kGet:
            return get(table, connection, std::move(key));
        case Method::kPut: {
            const KvResult put = table.apply(connection, wire::op::Set{std::move(key), std::move(request.body)});
            return wire::http_reply(put.close ? 507 : 200);
        }
        case Method::kDelete:
            static_cast<void>(table.apply(connection, wire::op::DeleteKey{std::move(key)}));
            break;
    }
    return wire::http_reply(200);
}

}  // namespace ddl::core
