// Formats bytes as text, with two lower-case hex digits for each byte.
#pragma once

#include <string>
#include <string_view>

namespace ddl {

[[nodiscard]] inline std::string hex_digits(std::string_view bytes) {
    constexpr std::string_view kDigits = "0123456789abcdef";
    std::string text;
    for (const char byte : bytes) {
        const auto value = static_cast<unsigned char>(byte);
        text += {kDigits[value >> 4U], kDigits[value & 15U]};
    }
    return text;
}

}  // namespace ddl
