#include "wire/http_get.hpp"

#include "base/text.hpp"

namespace ddl::wire {

std::optional<HttpGet> parse_http_get(std::string_view head) {
    const std::vector<std::string_view> lines = split(head, '\n');
    const std::vector<std::string_view> words = split(lines.front(), ' ');
    if (words.size() != 3 || (words[0] != "GET" && words[0] != "HEAD") || !words[1].starts_with('/') ||
        !words[2].starts_with("HTTP/1.")) {
        return std::nullopt;
    }
    HttpGet request{std::string(words[1].substr(0, words[1].find('?'))), "", words[0] == "HEAD"};
    for (const std::string_view line : lines) {
        std::string field(line.substr(0, line.find('\r')));
        for (char& c : field) {
            c = c >= 'A' && c <= 'Z' ? static_cast<char>(c - 'A' + 'a') : c;
        }
        if (constexpr std::string_view kName = "host:"; field.starts_with(kName)) {
            const std::string_view host = trim(std::string_view(field).substr(kName.size()));
            request.host = host.starts_with('[') ? host.substr(1, host.find(']') - 1) : host.substr(0, host.find(':'));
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
