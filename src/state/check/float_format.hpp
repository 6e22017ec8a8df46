// Reads the floating-point types of pieces as doubles, and knows how coarse each is. Pure.
#pragma once

#include <cstddef>
#include <optional>
#include <string_view>

namespace ddl::state {

struct FloatFormat {
    int exponent_bits;
    int fraction_bits;

    // A complex type has the format of its two parts. Returns nullopt for integers and raw bytes.
    [[nodiscard]] static std::optional<FloatFormat> of(std::string_view type);

    [[nodiscard]] std::size_t bytes() const;
    [[nodiscard]] double element(std::string_view elements, std::size_t index) const;  // 0 behind the last one
    [[nodiscard]] double ulp(double value) const;  // the distance from this value to the next one of the format
};

}  // namespace ddl::state
