#include "wire/http_store.hpp"

#include <algorithm>
#include <utility>

#include "base/text.hpp"
#include "wire/http_head.hpp"
#include "wire/tcpstore.hpp"

namespace ddl::wire {
namespace {

std::optional<HttpStoreRequest::Method> method_of(std::string_view word) {
    using enum HttpStoreRequest::Method;
    return word == "GET"      ? std::optional(kGet)
           : word == "PUT"    ? std::optional(kPut)
           : word == "DELETE" ? std::optional(kDelete)
                              : std::nullopt;
}

// "/SCOPE/KEY", neither of them empty.
bool names_a_key(std::string_view path) {
    const std::size_t second = path.find('/', 1);
    return second != std::string_view::npos && second > 1 && second + 1 < path.size();
}

bool is_store_request(const std::optional<HttpHead>& head) {
    return head && method_of(head->method) && head->target.size() <= kMaxKeyBytes && names_a_key(head->target);
}

std::string_view reason(int status) {
    switch (status) {
        case 200:
            return "OK";
        case 404:
            return "Not Found";
        case 507:
            return "Insufficient Storage";
        default:
            return "Error";
    }
}

}  // namespace

// Takes the head out of the input once it is complete. The first line is checked as soon as it has arrived, because a
// client of another protocol may never say more.
Result<void> HttpStoreParser::read_head() {
    const std::size_t end = input_.find(kHttpHeadEnd);
    if (std::min(end, input_.size()) > kMaxHttpHeadBytes) {
        return fail("an HTTP request with headers of more than " + std::to_string(kMaxHttpHeadBytes) + " bytes");
    }
    const std::size_t parsed = end == std::string::npos ? input_.find("\r\n") : end;
    if (parsed == std::string::npos) {
        return {};
    }
    const std::optional<HttpHead> head = parse_http_head(std::string_view(input_).substr(0, parsed));
    if (!is_store_request(head)) {
        return fail("not an HTTP request of Horovod's rendezvous; expected GET, PUT or DELETE /SCOPE/KEY");
    }
    if (end == std::string::npos) {
        return {};
    }
    const std::optional<std::int64_t> length = parse_integer(head->content_length);
    if (!length || *length < 0 || static_cast<std::uint64_t>(*length) > kMaxValueBytes) {
        return fail("an HTTP request whose Content-Length is not within 0 to " + std::to_string(kMaxValueBytes));
    }
    length_ = static_cast<std::size_t>(*length);
    request_ = HttpStoreRequest{*method_of(head->method), head->target, {}};
    input_.erase(0, end + kHttpHeadEnd.size());
    return {};
}

Result<std::optional<HttpStoreRequest>> HttpStoreParser::next() {
    if (const Result<void> read = request_ ? Result<void>() : read_head(); !read) {
        return unexpected(read.error());
    }
    if (!request_ || input_.size() < length_) {
        return std::nullopt;
    }
    request_->body = input_.substr(0, length_);
    return std::exchange(request_, std::nullopt);
}

std::string http_reply(int status, std::string_view body) {
    std::string text = "HTTP/1.0 " + std::to_string(status) + " " + std::string(reason(status)) +
                       "\r\nContent-Length: " + std::to_string(body.size()) + "\r\n\r\n";
    return text.append(body);
}

}  // namespace ddl::wire
