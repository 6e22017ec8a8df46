#include "run/views/view_text.hpp"

#include <algorithm>

#include "base/text.hpp"
#include "base/unicode.hpp"

namespace ddl::run {

void Filling::append_to(std::string& text) const {
    if (is_number_) {
        text += std::to_string(number_);
    } else {
        text += text_;
    }
}

std::string filled(std::string_view pattern, std::initializer_list<Filling> fillings) {
    std::string text;
    for (const Filling& filling : fillings) {
        const std::size_t at = pattern.find("{}");
        if (at == std::string_view::npos) {
            break;
        }
        filling.append_to(text.append(pattern.substr(0, at)));
        pattern.remove_prefix(at + 2);
    }
    text += pattern;
    return text;
}

std::string span_text(std::int64_t milliseconds) {
    const std::int64_t s = std::max<std::int64_t>(milliseconds, 0) / 1000;
    const auto two = [](const char* pattern, std::int64_t large, std::int64_t small) {
        return filled(pattern, {large, small / 10, small % 10});
    };
    return s < 60       ? filled("{}s", {s})
           : s < 3600   ? two("{}m {}{}s", s / 60, s % 60)
           : s < 86'400 ? two("{}h {}{}m", s / 3600, s / 60 % 60)
                        : two("{}d {}{}h", s / 86'400, s / 3600 % 24);
}

std::string plain_text(std::string_view text) {
    const std::string visible = printable(text);
    std::string result;
    for (std::string_view rest = visible; !rest.empty();) {
        const Character one = first_character(rest);
        const bool known_to_xml = one.valid && one.value != 0xfffe && one.value != 0xffff;
        result += known_to_xml ? rest.substr(0, one.size) : "\xef\xbf\xbd";
        rest.remove_prefix(one.size);
    }
    return result;
}

std::string string_literal(std::string_view text) {
    std::string result = "\"";
    for (const char c : plain_text(text)) {
        if (c == '"' || c == '\\') {
            result += '\\';
        }
        result += c;
    }
    return result + '"';
}

std::string xml_text(std::string_view text) {
    std::string result;
    for (const char c : plain_text(text)) {
        result += c == '<' ? "&lt;" : c == '>' ? "&gt;" : c == '&' ? "&amp;" : std::string_view(&c, 1);
    }
    return result;
}

}  // namespace ddl::run
