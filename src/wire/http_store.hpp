// Horovod's rendezvous on the wire: values under /SCOPE/KEY, by GET, PUT and DELETE over HTTP.
//
// Pure and incremental. core::StoreSessions reads a client's one request with HttpStoreParser and answers it with
// http_reply(); what the request does is core::StoreSessions'. Knows no more of HTTP than horovodrun's own server
// does: a body has a Content-Length, and a connection ends with the answer.
#pragma once

#include <cstddef>
#include <cstdint>
#include <optional>
#include <string>
#include <string_view>

#include "base/result.hpp"

namespace ddl::wire {

struct HttpStoreRequest {
    enum class Method : std::uint8_t { kGet, kPut, kDelete };

    Method method = Method::kGet;
    std::string path;  // "/global/0"
    std::string body;

    friend bool operator==(const HttpStoreRequest&, const HttpStoreRequest&) = default;
};

class HttpStoreParser {
public:
    void feed(std::string_view bytes) {
        input_ += bytes;
    }

    // The request; nullopt when more bytes are needed. After an error the connection must be closed.
    [[nodiscard]] Result<std::optional<HttpStoreRequest>> next();

private:
    [[nodiscard]] Result<void> read_head();

    std::string input_;  // behind the head, once that is read
    std::optional<HttpStoreRequest> request_;
    std::size_t length_ = 0;  // of the body
};

// A whole answer with one of the statuses 200, 404 and 507.
[[nodiscard]] std::string http_reply(int status, std::string_view body = {});

}  // namespace ddl::wire
