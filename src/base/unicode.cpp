#include "base/unicode.hpp"

#include <array>

#include "base/hex_digits.hpp"

namespace ddl {
namespace {

bool is_surrogate(char32_t unit) {
    return unit >= 0xD800 && unit < 0xE000;
}

}  // namespace

Character first_character(std::string_view text) {
    const auto byte = [text](std::size_t at) {
        return static_cast<char32_t>(static_cast<unsigned char>(text[at]));
    };
    struct Kind {
        char32_t mask, lead, least;
        std::size_t size;
    };
    constexpr std::array<Kind, 4> kKinds = {
        {{0x80, 0x00, 0, 1}, {0xE0, 0xC0, 0x80, 2}, {0xF0, 0xE0, 0x800, 3}, {0xF8, 0xF0, 0x10000, 4}}};
    for (const Kind& kind : kKinds) {
        if ((byte(0) & kind.mask) != kind.lead || text.size() < kind.size) {
            continue;
        }
        char32_t value = byte(0) & ~kind.mask;
        bool valid = true;
        for (std::size_t at = 1; at < kind.size; ++at) {
            valid = valid && (byte(at) & 0xC0U) == 0x80U;
            value = (value << 6U) | (byte(at) & 0x3FU);
        }
        if (valid && value >= kind.least && value <= 0x10FFFF && !is_surrogate(value)) {
            return {value, kind.size, true};
        }
    }
    return {byte(0), 1, false};
}

bool is_utf8(std::string_view text) {
    while (!text.empty()) {
        const Character first = first_character(text);
        if (!first.valid) {
            return false;
        }
        text.remove_prefix(first.size);
    }
    return true;
}

std::string escape_invalid_bytes(std::string_view text) {
    std::string escaped;
    while (!text.empty()) {
        const Character first = first_character(text);
        if (first.valid) {
            escaped += text.substr(0, first.size);
        } else {
            escaped += "\\x" + hex_digits(text.substr(0, 1));
        }
        text.remove_prefix(first.size);
    }
    return escaped;
}

std::string escape_for_json(std::string_view text, std::size_t limit) {
    constexpr std::string_view kCut = "...";
    std::string json;
    while (!text.empty()) {
        const Character c = first_character(text);
        const std::size_t size_before = json.size();
        if (!c.valid) {
            json += "\\ufffd";
        } else if (c.value < ' ' || c.value == '<' || (c.value >= 0x7F && c.value < 0xA0)) {
            json += "\\u00" + hex_digits(std::string(1, static_cast<char>(c.value)));
        } else {
            json.append(c.value == '"' || c.value == '\\' ? "\\" : "").append(text.substr(0, c.size));
        }
        if (json.size() + kCut.size() > limit) {
            return json.erase(size_before).append(kCut);
        }
        text.remove_prefix(c.size);
    }
    return json;
}

}  // namespace ddl
