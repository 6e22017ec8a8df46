// Implements the small part of HTTP that a browser and a metrics scraper need. Each connection carries one GET or HEAD
// request, and gets its answer in one piece.
//
// These functions do no I/O. net::WebServer reads a request's headers, and calls both of them.
#pragma once

#include <optional>
#include <string>
#include <string_view>

#include "wire/shared_bytes.hpp"

namespace ddl::wire {

struct HttpGet {
    std::string path;  // The requested path, without the query string.
    std::string host;  // The Host header in lower case, without port and brackets. It may be empty.
    bool head_only = false;
};

struct HttpAnswer {
    std::string_view status = "200 OK";
    std::string_view type = "text/plain; charset=utf-8";
    SharedBytes body;
};

// Parses the request line and the headers. Returns nullopt unless they are an HTTP/1.x GET or HEAD request.
[[nodiscard]] std::optional<HttpGet> parse_http_get(std::string_view head);
[[nodiscard]] std::string http_head(const HttpAnswer& answer);

}  // namespace ddl::wire
