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

// All elements of a 64-bit word are tested at once. An element's magnitude is at least that of infinity if adding the
// lowest bit of the exponent carries into the sign's place. It is NaN if adding one less than that carries too.
Finiteness FloatFormat::finiteness(std::string_view elements) const {
    std::uint64_t ones = 0;
    for (std::size_t byte = 0; byte < sizeof ones; byte += bytes()) {
        ones |= std::uint64_t{1} << (8 * byte);
    }
    const std::uint64_t signs = ones << (exponent_bits + fraction_bits);
    const bool has_infinity = exponent_bits > 4;
    const std::uint64_t to_infinity = has_infinity ? ones << fraction_bits : ones;
    const std::uint64_t to_nan = has_infinity ? to_infinity - ones : ones;
    const std::size_t whole = elements.size() - elements.size() % sizeof ones;
    std::uint64_t last = 0;
    elements.copy(reinterpret_cast<char*>(&last), sizeof last, whole);
    std::uint64_t infinite = (last & ~signs) + to_infinity;
    std::uint64_t nan = (last & ~signs) + to_nan;
    const char* const start = elements.data();
    for (std::size_t offset = 0; offset < whole; offset += sizeof ones) {
        std::uint64_t word = 0;
        std::memcpy(&word, start + offset, sizeof word);
        infinite |= (word & ~signs) + to_infinity;
        nan |= (word & ~signs) + to_nan;
    }
    if ((nan & signs) != 0) {
        return Finiteness::kNan;
    }
    return (infinite & signs) != 0 ? Finiteness::kInfinite : Finiteness::kFinite;
}

double FloatFormat::ulp(double value) const {
    const double smallest_normal = std::ldexp(1.0, 1 - exponent_bias(*this));
    return std::ldexp(1.0, std::ilogb(std::max(std::abs(value), smallest_normal)) - fraction_bits);
}

}  // namespace ddl::state
