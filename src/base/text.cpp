#include "base/text.hpp"

#include <algorithm>
#include <array>
#include <charconv>
#include <cmath>
#include <cstdio>
#include <cstring>
#include <numeric>
#include <utility>

#include "base/unicode.hpp"

namespace ddl {

bool starts_with_any(std::string_view text, std::initializer_list<std::string_view> prefixes) {
    return std::ranges::any_of(prefixes, [text](std::string_view prefix) { return text.starts_with(prefix); });
}

std::vector<std::string_view> split(std::string_view text, char separator) {
    std::vector<std::string_view> parts;
    std::size_t start = 0;
    while (true) {
        const std::size_t end = text.find(separator, start);
        parts.push_back(text.substr(start, end - start));
        if (end == std::string_view::npos) {
            return parts;
        }
        start = end + 1;
    }
}

std::string_view trim(std::string_view text) {
    constexpr std::string_view kBlanks = " \t\r\n\v\f";
    const std::size_t first = text.find_first_not_of(kBlanks);
    if (first == std::string_view::npos) {
        return {};
    }
    return text.substr(first, text.find_last_not_of(kBlanks) - first + 1);
}

std::string join(const std::vector<std::string>& parts, std::string_view separator) {
    std::string joined;
    for (const std::string& part : parts) {
        if (&part != &parts.front()) {
            joined += separator;
        }
        joined += part;
    }
    return joined;
}

std::optional<std::int64_t> parse_integer(std::string_view text) {
    if (text.size() > 1 && text.front() == '+' && text[1] != '-') {
        text.remove_prefix(1);
    }
    std::int64_t value = 0;
    const auto [end, error] = std::from_chars(text.data(), text.data() + text.size(), value);
    if (error != std::errc{} || end != text.data() + text.size() || text.empty()) {
        return std::nullopt;
    }
    return value;
}

std::optional<double> parse_seconds(std::string_view text) {
    double value = 0;
    const auto [end, error] = std::from_chars(text.data(), text.data() + text.size(), value);
    if (error != std::errc{} || end != text.data() + text.size() || !std::isfinite(value) || value < 0) {
        return std::nullopt;
    }
    return value;
}

namespace {

std::size_t edit_distance(std::string_view a, std::string_view b) {
    std::vector<std::size_t> row(b.size() + 1);
    std::iota(row.begin(), row.end(), std::size_t{0});
    for (std::size_t i = 1; i <= a.size(); ++i) {
        std::size_t diagonal = row[0];
        row[0] = i;
        for (std::size_t j = 1; j <= b.size(); ++j) {
            const std::size_t replaced = diagonal + (a[i - 1] == b[j - 1] ? 0 : 1);
            diagonal = row[j];
            row[j] = std::min({row[j] + 1, row[j - 1] + 1, replaced});
        }
    }
    return row[b.size()];
}

bool is_digit(char c) {
    return c >= '0' && c <= '9';
}

std::string_view take_digits(std::string_view& text) {
    const auto end = static_cast<std::size_t>(std::find_if_not(text.begin(), text.end(), is_digit) - text.begin());
    std::string_view digits = text.substr(0, end);
    text.remove_prefix(end);
    while (digits.size() > 1 && digits.front() == '0') {
        digits.remove_prefix(1);
    }
    return digits;
}

}  // namespace

std::optional<std::string> nearest_name(std::string_view name, const std::vector<std::string>& candidates) {
    const std::string* best = nullptr;
    std::size_t best_distance = std::max<std::size_t>(name.size() / 3, 1) + 1;
    for (const std::string& candidate : candidates) {
        const std::size_t distance = edit_distance(name, candidate);
        if (distance < best_distance) {
            best = &candidate;
            best_distance = distance;
        }
    }
    return best == nullptr ? std::nullopt : std::optional<std::string>(*best);
}

bool natural_less(std::string_view a, std::string_view b) {
    const std::string_view whole_a = a;
    const std::string_view whole_b = b;
    while (!a.empty() && !b.empty()) {
        if (is_digit(a.front()) && is_digit(b.front())) {
            const std::string_view number_a = take_digits(a);
            const std::string_view number_b = take_digits(b);
            if (number_a.size() != number_b.size()) {
                return number_a.size() < number_b.size();
            }
            if (number_a != number_b) {
                return number_a < number_b;
            }
            continue;
        }
        if (a.front() != b.front()) {
            return a.front() < b.front();
        }
        a.remove_prefix(1);
        b.remove_prefix(1);
    }
    if (a.empty() != b.empty()) {
        return a.empty();
    }
    return whole_a < whole_b;
}

namespace {

constexpr char kEscape = '\x1b';
constexpr std::string_view kPlainColours = "\x1b[0m";

// The length of the escape sequence at the start of `text` if all it does is to choose colours; else 0.
std::size_t colour_length(std::string_view text) {
    if (!text.starts_with("\x1b[")) {
        return 0;
    }
    const std::size_t end = text.find_first_not_of("0123456789;:", 2);
    return end != std::string_view::npos && text[end] == 'm' ? end + 1 : 0;
}

std::size_t character_columns(char32_t code) {
    return code < 0x1100 || code == 0xfffd ? 1 : 2;
}

// Cursor and terminal obey the control characters of both sets (U+0080 on are the second); marks of direction and line
// separators make a line look like another one.
bool misleads(char32_t c) {
    return c < U' ' || (c >= 0x7f && c < 0xa0) || c == 0x061c || c == 0x200e || c == 0x200f ||
           (c >= 0x2028 && c <= 0x202e) || (c >= 0x2066 && c <= 0x2069);
}

// A text that was cut by bytes may end within a character.
std::string_view without_cut_character(std::string_view text) {
    const auto is_continuation = [](char c) {
        return (static_cast<unsigned char>(c) & 0xc0U) == 0x80U;
    };
    for (std::size_t size = 2; size <= std::min<std::size_t>(text.size(), 3); ++size) {
        const std::string_view end = text.substr(text.size() - size);
        const auto lead = static_cast<unsigned char>(end.front());
        if (lead >= 0xe0 && lead <= 0xf4 && std::all_of(end.begin() + 1, end.end(), is_continuation) &&
            !first_character(end).valid) {
            text.remove_suffix(std::exchange(size, 1));  // what is left may end so, too
        }
    }
    return text;
}

std::string visible_name(char32_t code, std::size_t size) {
    constexpr std::string_view kShort = "\t\n\r";
    constexpr std::string_view kLetters = "tnr";
    if (const std::size_t at = kShort.find(static_cast<char>(code)); size == 1 && at < kShort.size()) {
        return std::string("\\") + kLetters[at];
    }
    constexpr std::size_t kRoom = 16;
    std::array<char, kRoom> text{};
    std::snprintf(text.data(), text.size(), size == 1 ? "\\x%02x" : "\\u%04x", static_cast<unsigned int>(code));
    return text.data();
}

}  // namespace

std::string printable(std::string_view text, std::string_view kept) {
    const bool colours = kept.find(kEscape) != std::string_view::npos;
    bool coloured = false;
    std::string result;
    result.reserve(text.size());
    text = without_cut_character(text);
    while (!text.empty()) {
        if (const std::size_t size = colours ? colour_length(text) : 0; size > 0) {
            coloured = text.substr(0, size) != kPlainColours && size > 3;
            result += text.substr(0, size);
            text.remove_prefix(size);
            continue;
        }
        const Character character = first_character(text);
        const char32_t code = character.valid ? character.value : static_cast<unsigned char>(text[0]);
        const bool stays = text[0] != kEscape && kept.find(text[0]) != std::string_view::npos;
        if (text[0] == '\n' && stays && std::exchange(coloured, false)) {
            result += kPlainColours;
        }
        result +=
            stays || !misleads(code) ? std::string(text.substr(0, character.size)) : visible_name(code, character.size);
        text.remove_prefix(character.size);
    }
    return coloured ? result.append(kPlainColours) : result;
}

std::size_t columns_of(std::string_view text) {
    std::size_t columns = 0;
    while (!text.empty()) {
        const Character one = first_character(text);
        const std::size_t colour = colour_length(text);
        columns += colour == 0 ? character_columns(one.value) : 0;
        text.remove_prefix(colour == 0 ? one.size : colour);
    }
    return columns;
}

std::string cut_to_columns(std::string_view text, std::size_t columns) {
    if (columns_of(text) <= columns) {
        return std::string(text);
    }
    const std::size_t dots = std::min<std::size_t>(columns, 3);
    for (std::size_t size = 0, used = dots;;) {
        const Character one = first_character(text.substr(size));
        used += character_columns(one.value);
        if (used > columns) {
            return std::string(text.substr(0, size)).append(dots, '.');
        }
        size += one.size;
    }
}

std::string signal_name(int signal) {
    // By the numbers of x86-64 and aarch64. glibc has sigabbrev_np only since 2.32.
    static constexpr char kNames[][7] = {"HUP",  "INT",    "QUIT", "ILL",   "TRAP", "ABRT", "BUS",  "FPE",
                                         "KILL", "USR1",   "SEGV", "USR2",  "PIPE", "ALRM", "TERM", "STKFLT",
                                         "CHLD", "CONT",   "STOP", "TSTP",  "TTIN", "TTOU", "URG",  "XCPU",
                                         "XFSZ", "VTALRM", "PROF", "WINCH", "POLL", "PWR",  "SYS"};
    const bool named = signal >= 1 && signal <= std::ssize(kNames);
    return named ? std::string("SIG") + kNames[signal - 1] : "signal " + std::to_string(signal);
}

std::string digest(std::string_view bytes) {
    constexpr std::uint64_t kOffset = 14695981039346656037U;
    constexpr std::uint64_t kPrime = 1099511628211U;
    std::uint64_t hash = kOffset;
    for (const char c : bytes) {
        hash = (hash ^ static_cast<unsigned char>(c)) * kPrime;
    }
    constexpr char kDigits[] = "0123456789abcdef";
    std::string text(16, '0');
    for (auto it = text.rbegin(); it != text.rend(); ++it, hash >>= 4) {
        *it = kDigits[hash & 15U];
    }
    return text;
}

std::string host_and_port(std::string_view host, std::uint16_t port) {
    const bool bracketed = host.find(':') != std::string_view::npos;
    std::string text = bracketed ? "[" : "";
    text += host;
    text += bracketed ? "]:" : ":";
    return text + std::to_string(port);
}

std::string plain_address(std::string_view address) {
    constexpr std::string_view kMapped = "::ffff:";
    address = address.substr(0, address.find('%'));
    if (address.starts_with(kMapped) && address.find('.') != std::string_view::npos) {
        address.remove_prefix(kMapped.size());
    }
    return std::string(address);
}

std::string decimal(double value) {
    constexpr std::size_t kRoom = 32;
    std::array<char, kRoom> text{};
    std::snprintf(text.data(), text.size(), "%g", value);
    return text.data();
}

}  // namespace ddl
