// Describes the floating-point formats of tensors, such as F32 and BF16. It converts their elements to double, and
// gives their precision. It does no I/O.
#pragma once

#include <cstddef>
#include <cstdint>
#include <optional>
#include <string_view>

namespace ddl::state {

// The worst kind of value among some numbers.
enum class Finiteness : std::uint8_t { kFinite, kInfinite, kNan };

struct FloatFormat {
    int exponent_bits;
    int fraction_bits;

    // Returns the format for a type name such as "BF16", or nullopt for integers and raw bytes. For a complex type, it
    // returns the format of the real and the imaginary part.
    [[nodiscard]] static std::optional<FloatFormat> of(std::string_view type);

    [[nodiscard]] std::size_t bytes() const;
    // Decodes the element at `index` from raw bytes. Returns 0 if `index` is past the end.
    [[nodiscard]] double element(std::string_view elements, std::size_t index) const;
    // Scans all elements, at about the speed of memory.
    [[nodiscard]] Finiteness finiteness(std::string_view elements) const;
    // Returns the unit in the last place: the distance from `value` to the next number that the format can represent.
    [[nodiscard]] double ulp(double value) const;
};

}  // namespace ddl::state
