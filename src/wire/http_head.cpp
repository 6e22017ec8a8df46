#include "wire/http_head.hpp"

#include "base/text.hpp"

namespace ddl::wire {

std::optional<HttpHead> parse_http_head(std::string_view head) {
    const std::vector<std::string_view> lines = split(head, '\n');
    const std::vector<std::string_view> words = split(lines.front(), ' ');
    if (words.size() != 3 || !words[1].starts_with('/') || !words[2].starts_with("HTTP/1.")) {
        return std::nullopt;
    }
    HttpHead request{std::string(words[0]), std::string(words[1])};
    for (const std::string_view line : lines) {
        std::string field(line);
        for (char& c : field) {
            c = c >= 'A' && c <= 'Z' ? static_cast<char>(c - 'A' + 'a') : c;
        }
        const std::string_view value = trim(std::string_view(field).substr(field.find(':') + 1));
        if (field.starts_with("host:")) {
            request.host =
                value.starts_with('[') ? value.substr(1, value.find(']') - 1) : value.substr(0, value.find(':'));
        } else if (field.starts_with("content-length:")) {
            request.content_length = value;
        }
    }
    return request;
}

std::string http_head(const HttpAnswer& answer) {
    std::string head = "HTTP/1.1 ";
    head.append(answer.status).append("\r\nContent-Type: ").append(answer.type);
    head.append("\r\nContent-Length: ").append(std::to_string(answer.body.size()));
    return head.append("\r\nCache-Control: no-store\r\nX-Content-Type-Options: nosniff\r\nConnection: close\r\n\r\n");
}

}  // namespace ddl::wire
