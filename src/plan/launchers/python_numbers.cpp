#include "plan/launchers/python_numbers.hpp"

#include <algorithm>
#include <array>
#include <cctype>
#include <cmath>
#include <cstdio>
#include <cstdlib>

#include "base/text.hpp"
#include "plan/typed_text.hpp"

namespace ddl::plan {

namespace {

constexpr std::string_view kNoBreakSpace = "\u00A0";  // a blank to Python

std::string_view without_blanks(std::string_view text) {
    text = trim(text);
    while (text.starts_with(kNoBreakSpace)) {
        text = trim(text.substr(kNoBreakSpace.size()));
    }
    while (text.ends_with(kNoBreakSpace)) {
        text = trim(text.substr(0, text.size() - kNoBreakSpace.size()));
    }
    return text;
}

// Each between two digits; nullopt where one is not.
std::optional<std::string> without_underscores(std::string_view text) {
    std::string rest;
    for (std::size_t i = 0; i < text.size(); ++i) {
        if (text[i] != '_') {
            rest += text[i];
        } else if (i == 0 || i + 1 == text.size() || !is_digit(text[i - 1]) || !is_digit(text[i + 1])) {
            return std::nullopt;
        }
    }
    return rest;
}

}  // namespace

std::optional<std::int64_t> python_int(std::string_view text) {
    const std::optional<std::string> digits = without_underscores(without_blanks(text));
    return digits ? parse_integer(*digits) : std::nullopt;
}

std::optional<double> python_float(std::string_view text) {
    const std::optional<std::string> number = without_underscores(without_blanks(text));
    if (!number || number->empty() || std::isspace(static_cast<unsigned char>(number->front())) != 0 ||
        number->find_first_of("xX(") != std::string::npos) {  // strtod() knows more than Python
        return std::nullopt;
    }
    char* end = nullptr;
    const double value = std::strtod(number->c_str(), &end);
    return end == number->c_str() + number->size() ? std::optional(value) : std::nullopt;
}

std::string python_decimal(double value) {
    if (!std::isfinite(value)) {
        return std::isnan(value) ? "nan" : value < 0 ? "-inf" : "inf";
    }
    constexpr int kMostDigits = 17;
    std::array<char, 40> buffer{};  // "-1.2345678901234567e-308"
    for (int digits = 1; digits <= kMostDigits; ++digits) {
        std::snprintf(buffer.data(), buffer.size(), "%.*e", digits - 1, value);
        if (std::strtod(buffer.data(), nullptr) == value) {
            break;
        }
    }
    const std::string_view shortest(buffer.data());
    const std::size_t mark = shortest.find('e');
    const int exponent = std::atoi(shortest.substr(mark + 1).data());
    constexpr int kFirstLarge = 16;
    if (exponent < -4 || exponent >= kFirstLarge) {
        return std::string(shortest);
    }
    const std::size_t point = shortest.substr(0, mark).find('.');
    const int decimals = point == std::string_view::npos ? 0 : static_cast<int>(mark - point - 1);
    std::snprintf(buffer.data(), buffer.size(), "%.*f", std::max(1, decimals - exponent), value);
    return buffer.data();
}

}  // namespace ddl::plan
