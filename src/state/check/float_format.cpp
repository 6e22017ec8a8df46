#include "state/check/float_format.hpp"

#include <algorithm>
#include <array>
#include <cmath>
#include <cstdint>
#include <cstring>
#include <utility>

namespace ddl::state {
namespace {

constexpr std::array<std::pair<std::string_view, FloatFormat>, 8> kFloatFormats{{
    {"F32", {8, 23}},
    {"BF16", {8, 7}},
    {"F16", {5, 10}},
    {"F64", {11, 52}},
    {"F8_E4M3", {4, 3}},
    {"F8_E5M2", {5, 2}},
    {"C64", {8, 23}},
    {"C128", {11, 52}},
}};

int exponent_bias(const FloatFormat& format) {
    return (1 << (format.exponent_bits - 1)) - 1;
}

}  // namespace

std::optional<FloatFormat> FloatFormat::of(std::string_view type) {
    for (const auto& [name, format] : kFloatFormats) {
        if (name == type) {
            return format;
        }
    }
    return std::nullopt;
}

std::size_t FloatFormat::bytes() const {
    return static_cast<std::size_t>(1 + exponent_bits + fraction_bits) / 8;
}

double FloatFormat::element(std::string_view elements, std::size_t index) const {
    std::uint64_t bits = 0;
    if (index < elements.size() / bytes()) {
        std::memcpy(&bits, &elements[index * bytes()], bytes());
    }
    const std::uint64_t implicit_one = std::uint64_t{1} << fraction_bits;
    const std::uint64_t fraction = bits % implicit_one;
    const int max_exponent = (1 << exponent_bits) - 1;
    const int exponent = static_cast<int>(bits >> fraction_bits) & max_exponent;
    const double sign = (bits >> (exponent_bits + fraction_bits)) != 0 ? -1 : 1;
    // The format E4M3 has no infinity, and uses that bit pattern for an ordinary number.
    const bool has_infinity = exponent_bits > 4;
    if (exponent == max_exponent && (has_infinity || fraction == implicit_one - 1)) {
        return fraction == 0 ? sign * HUGE_VAL : std::nan("");
    }
    const auto significand = static_cast<double>(exponent > 0 ? implicit_one + fraction : fraction);
    return sign * std::ldexp(significand, std::max(exponent, 1) - exponent_bias(*this) - fraction_bits);
}

double FloatFormat::ulp(double value) const {
    const double smallest_normal = std::ldexp(1.0, 1 - exponent_bias(*this));
    return std::ldexp(1.0, std::ilogb(std::max(std::abs(value), smallest_normal)) - fraction_bits);
}

}  // namespace ddl::state
