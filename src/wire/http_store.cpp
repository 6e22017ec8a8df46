#include "wire/http_store.hpp"

#include <algorithm>
#include <utility>

#include "base/text.hpp"
#include "wire/tcpstore.hpp"

namespace ddl::wire {
namespace {

constexpr std::string_view kLineEnd = "\r\n";
constexpr std::string_view kHeadEnd = "\r\n\r\n";

bool same_name(std::string_view a, std::string_view b) {
    const auto lower = [](char c) {
        return c >= 'A' && c <= 'Z' ? static_cast<char>(c - 'A' + 'a') : c;
    };
    return std::equal(a.begin(), a.end(), b.begin(), b.end(), [lower](char x, char y) { return lower(x) == lower(y); });
}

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
    return path.starts_with('/') && second != std::string_view::npos && second > 1 && second + 1 < path.size();
}

bool is_request(std::string_view line) {
    const std::vector<std::string_view> words = split(line, ' ');
    return words.size() == 3 && method_of(words[0]) && words[1].size() <= kMaxKeyBytes && names_a_key(words[1]) &&
           words[2].starts_with("HTTP/1.");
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

Result<void> HttpStoreParser::read_head(std::string_view head) {
    const std::string_view first = head.substr(0, head.find(kLineEnd));
    for (std::size_t at = first.size(); at < head.size();) {
        at += kLineEnd.size();
        const std::string_view line = head.substr(at, head.find(kLineEnd, at) - at);
        at += line.size();
        const std::size_t colon = line.find(':');
        if (colon == std::string_view::npos || !same_name(line.substr(0, colon), "content-length")) {
            continue;
        }
        const std::optional<std::int64_t> length = parse_integer(trim(line.substr(colon + 1)));
        if (!length || *length < 0 || static_cast<std::uint64_t>(*length) > kMaxValueBytes) {
            return fail("an HTTP request whose Content-Length is not within 0 to " + std::to_string(kMaxValueBytes));
        }
        length_ = static_cast<std::size_t>(*length);
    }
    const std::vector<std::string_view> words = split(first, ' ');
    request_ = HttpStoreRequest{*method_of(words[0]), std::string(words[1]), {}};
    return {};
}

Result<std::optional<HttpStoreRequest>> HttpStoreParser::next() {
    if (!request_) {
        const std::size_t line = input_.find(kLineEnd);  // a stranger may never say more
        if (line != std::string::npos && !is_request(std::string_view(input_).substr(0, line))) {
            return fail("not an HTTP request of Horovod's rendezvous; expected GET, PUT or DELETE /SCOPE/KEY");
        }
        const std::size_t end = input_.find(kHeadEnd);
        if (std::min(end, input_.size()) > kMaxHttpHeadBytes) {
            return fail("an HTTP request with headers of more than " + std::to_string(kMaxHttpHeadBytes) + " bytes");
        }
        if (end == std::string::npos) {
            return std::nullopt;
        }
        if (const Result<void> read = read_head(std::string_view(input_).substr(0, end)); !read) {
            return unexpected(read.error());
        }
        input_.erase(0, end + kHeadEnd.size());
    }
    if (input_.size() < length_) {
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
