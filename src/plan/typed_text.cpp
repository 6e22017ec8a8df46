#include "plan/typed_text.hpp"

#include <algorithm>
#include <array>
#include <cstdio>

#include "base/unicode.hpp"

namespace ddl::plan {

namespace {

enum class Kind : std::uint8_t { kOther, kBlank, kWithoutWidth };

Kind kind_of(char32_t c) {
    constexpr std::u32string_view kBlanks = U" \t\r\v\f\u0085\u00A0\u1680\u2028\u2029\u202F\u205F\u3000";
    constexpr std::u32string_view kWithoutWidth = U"\u00AD\u200B\u200C\u200D\u200E\u200F\u2060\uFEFF";
    const bool spaces = c >= 0x2000 && c <= 0x200A;  // en, em, thin, …
    return spaces || kBlanks.find(c) != std::u32string_view::npos ? Kind::kBlank
           : kWithoutWidth.find(c) != std::u32string_view::npos   ? Kind::kWithoutWidth
                                                                  : Kind::kOther;
}

}  // namespace

std::vector<std::string_view> typed_lines(std::string_view text) {
    std::vector<std::string_view> lines;
    while (true) {
        const std::size_t end = text.find_first_of("\r\n");
        lines.push_back(text.substr(0, end));
        if (end == std::string_view::npos) {
            return lines;
        }
        text.remove_prefix(end + (text.substr(end, 2) == "\r\n" ? 2 : 1));
    }
}

std::string_view trim_typed(std::string_view text) {
    std::size_t first = text.size();
    std::size_t end = 0;
    for (std::size_t at = 0; at < text.size();) {
        const Character c = first_character(text.substr(at));
        if (!c.valid || kind_of(c.value) == Kind::kOther) {
            first = end == 0 ? at : first;
            end = at + c.size;
        }
        at += c.size;
    }
    return end == 0 ? std::string_view() : text.substr(first, end - first);
}

std::string with_plain_blanks(std::string_view text) {
    std::string plain;
    while (!text.empty()) {
        const Character c = first_character(text);
        const Kind kind = c.valid ? kind_of(c.value) : Kind::kOther;
        if (kind != Kind::kWithoutWidth) {
            plain += kind == Kind::kBlank ? std::string_view(" ") : text.substr(0, c.size);
        }
        text.remove_prefix(c.size);
    }
    return plain;
}

std::string unexpected_character(std::string_view text) {
    for (int number = 1; !text.empty(); ++number) {
        const Character c = first_character(text);
        if (!c.valid || c.value < ' ' || c.value > '~') {
            std::array<char, 32> name{};
            std::snprintf(name.data(), name.size(), c.valid ? "U+%04X" : "the byte %02X",
                          static_cast<unsigned>(c.value));
            return "; character " + std::to_string(number) + " is " + name.data();
        }
        text.remove_prefix(c.size);
    }
    return "";
}

std::string dashed(std::string_view name) {
    std::string text(name);
    std::replace(text.begin(), text.end(), '_', '-');
    return text;
}

std::string underscored(std::string_view name) {
    std::string text(name);
    std::replace(text.begin(), text.end(), '-', '_');
    return text;
}

std::string lower_case(std::string_view text) {
    std::string out(text);
    std::transform(out.begin(), out.end(), out.begin(),
                   [](char c) { return c >= 'A' && c <= 'Z' ? static_cast<char>(c - 'A' + 'a') : c; });
    return out;
}

}  // namespace ddl::plan
