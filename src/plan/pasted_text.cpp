#include "plan/pasted_text.hpp"

#include <algorithm>
#include <array>
#include <cstdio>

#include "base/text.hpp"
#include "base/unicode.hpp"
#include "plan/shell_words.hpp"

namespace ddl::plan {

namespace {

struct Kind {
    char32_t first;
    char32_t last;
    std::string_view name;
    std::string_view meant;
};

// Full-width characters, by which Chinese and Japanese keyboards write ASCII, are a range of their own below.
constexpr std::array<Kind, 21> kKinds = {{
    {0x0D, 0x0D, "a carriage return", ""},
    {0xA0, 0xA0, "a no-break space", " "},
    {0xAB, 0xAB, "a typographic quotation mark", "\""},
    {0xAD, 0xAD, "a soft hyphen", ""},
    {0xBB, 0xBB, "a typographic quotation mark", "\""},
    {0x2000, 0x200A, "a typographic space", " "},
    {0x200B, 0x200F, "an invisible character", ""},
    {0x2010, 0x2012, "a typographic hyphen", "-"},
    {0x2013, 0x2013, "an en dash", "-"},
    {0x2014, 0x2015, "an em dash", "-"},
    {0x2018, 0x201B, "a curly quote", "'"},
    {0x201C, 0x201F, "a curly quote", "\""},
    {0x2028, 0x202E, "an invisible character", ""},
    {0x202F, 0x202F, "a no-break space", " "},
    {0x205F, 0x205F, "a typographic space", " "},
    {0x2060, 0x2069, "an invisible character", ""},
    {0x2212, 0x2212, "a minus sign", "-"},
    {0x3000, 0x3000, "a wide space", " "},
    {0xFE58, 0xFE58, "an em dash", "-"},
    {0xFE63, 0xFE63, "a typographic hyphen", "-"},
    {0xFEFF, 0xFEFF, "a byte order mark", ""},
}};

constexpr char32_t kFullWidth = 0xFF01;
constexpr char32_t kLastFullWidth = 0xFF5E;
constexpr std::string_view kAscii =
    "!\"#$%&'()*+,-./0123456789:;<=>?@ABCDEFGHIJKLMNOPQRSTUVWXYZ[\\]^_`abcdefghijklmnopqrstuvwxyz{|}~";

std::string with_number(std::string_view name, char32_t value) {
    std::array<char, 16> number{};
    std::snprintf(number.data(), number.size(), " (U+%04X)", static_cast<unsigned>(value));
    return std::string(name) + number.data();
}

std::string reason(const OddCharacter& odd, std::string_view word) {
    if (word[odd.at] == '\r') {
        return "has a carriage return (a Windows line ending); try sed -i 's/\\r$//' on the file it comes from";
    }
    return "has " + odd.name + " in it, probably copied from a document; try " + shell_word(as_typed(word));
}

// Where it begins; 0 for an empty text.
std::size_t last_character(std::string_view text) {
    std::size_t last = text.empty() ? 0 : text.size() - 1;
    while (last > 0 && (static_cast<unsigned char>(text[last]) & 0xC0U) == 0x80U) {
        --last;
    }
    return last;
}

std::optional<OddCharacter> find_odd_character(std::string_view text) {
    for (std::size_t at = 0; at < text.size(); ++at) {
        const bool plain = text[at] > '\r' && static_cast<unsigned char>(text[at]) < 0x80;
        if (std::optional<OddCharacter> odd = plain ? std::nullopt : odd_at(text, at)) {
            return odd;
        }
    }
    return std::nullopt;
}

}  // namespace

std::optional<OddCharacter> odd_at(std::string_view text, std::size_t at) {
    const Character point = first_character(text.substr(at));
    if (!point.valid) {
        return std::nullopt;
    }
    if (point.value >= kFullWidth && point.value <= kLastFullWidth) {
        return OddCharacter{with_number("a full-width character", point.value), at, point.size,
                            kAscii.substr(point.value - kFullWidth, 1)};
    }
    const auto* const kind = std::find_if(kKinds.begin(), kKinds.end(), [&point](const Kind& one) {
        return one.first <= point.value && point.value <= one.last;
    });
    if (kind == kKinds.end()) {
        return std::nullopt;
    }
    return OddCharacter{with_number(kind->name, point.value), at, point.size, kind->meant};
}

std::string why_pasted(std::string_view word) {
    const std::optional<OddCharacter> odd = find_odd_character(word);
    return odd ? reason(*odd, word) : "";
}

std::string why_pasted_at_edge(std::string_view word) {
    if (word.empty()) {
        return "";
    }
    for (const std::size_t at : {std::size_t{0}, last_character(word)}) {
        // Chinese and French texts begin and end with these.
        const char32_t c = first_character(word.substr(at)).value;
        const bool usual = c == 0xAB || c == 0xBB || c >= kFullWidth;
        if (const std::optional<OddCharacter> odd = usual ? std::nullopt : odd_at(word, at)) {
            return reason(*odd, word);
        }
    }
    return "";
}

std::string as_typed(std::string_view word) {
    std::string text;
    for (std::size_t at = 0; at < word.size();) {
        const std::optional<OddCharacter> odd = odd_at(word, at);
        text += odd ? odd->meant : word.substr(at, 1);
        at += odd ? odd->size : 1;
    }
    const bool one_long_dash = text.size() > 2 && text[0] == '-' && word.front() != '-' && text[1] >= 'A';
    text = trim(one_long_dash ? "-" + text : text);
    const bool in_quotes =
        text.size() > 1 && text.front() == text.back() && (text.front() == '"' || text.front() == '\'');
    return in_quotes ? text.substr(1, text.size() - 2) : text;
}

}  // namespace ddl::plan
