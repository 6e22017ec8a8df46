// Reads the head of an HTTP request, and writes the head of an answer for a browser or a metrics scraper.
//
// These functions do no I/O. net::WebServer and HttpStoreParser collect a request's head, have it parsed here, and
// decide which methods and targets they serve. Each connection carries one request.
#pragma once

#include <cstddef>
#include <optional>
#include <string>
#include <string_view>

#include "wire/shared_bytes.hpp"

namespace ddl::wire {

inline constexpr std::size_t kMaxHttpHeadBytes = std::size_t{16} << 10U;
inline constexpr std::string_view kHttpHeadEnd = "\r\n\r\n";

struct HttpHead {
    std::string method;
    std::string target;                // The path, which begins with "/", and the query string.
    std::string host{};                // The Host header in lower case, without port and brackets. It may be empty.
    std::string content_length = "0";  // The Content-Length header. It may be any text.
};

struct HttpAnswer {
    std::string_view status = "200 OK";
    std::string_view type = "text/plain; charset=utf-8";
    SharedBytes body;
};

// Parses a request line and any headers behind it. Returns nullopt unless they are an HTTP/1.x request for a path.
[[nodiscard]] std::optional<HttpHead> parse_http_head(std::string_view head);
[[nodiscard]] std::string http_head(const HttpAnswer& answer);

}  // namespace ddl::wire
