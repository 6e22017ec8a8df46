// The bytes of a program's values, for checkpoints and collectives.
//
// Types that hold their data elsewhere are refused at compile time, where that can be seen.
#pragma once

#include <cstddef>
#include <iterator>
#include <memory>
#include <string_view>
#include <type_traits>

namespace ddlaunch::detail {

template <class Part, class = void>
inline constexpr bool kIsContiguous = false;
template <class Part>
inline constexpr bool kIsContiguous<Part, std::void_t<decltype(std::data(std::declval<Part&>()))>> = true;

// Stricter than kIsContiguous: it also has a size, and its elements are not void.
template <class Value, class = void>
inline constexpr bool kIsSequence = false;
template <class Value>
inline constexpr bool kIsSequence<
    Value, std::void_t<decltype(*std::data(std::declval<Value&>())), decltype(std::size(std::declval<Value&>()))>> =
    true;

// A part is a plain value, or a vector, array, string or span of plain values.
template <class Part>
auto* first_value(Part& part) {
    if constexpr (kIsContiguous<Part>) {
        return std::data(part);
    } else {
        return std::addressof(part);
    }
}

template <class Part>
std::string_view bytes_of_part(const Part& part) {
    using Value = std::remove_pointer_t<decltype(first_value(part))>;
    constexpr bool kPointsElsewhere = std::is_pointer_v<Value> || (kIsContiguous<Value> && !std::is_aggregate_v<Value>);
    static_assert(std::is_trivially_copyable_v<Value> && !kPointsElsewhere,
                  "each part of a checkpoint or collective must be a plain value, or a vector, array, string or span "
                  "of plain values");
    std::size_t count = 1;
    if constexpr (kIsContiguous<Part>) {
        count = std::size(part);
    }
    return {reinterpret_cast<const char*>(first_value(part)), count * sizeof(Value)};
}

template <class Part>
using ElementOf = std::remove_pointer_t<decltype(first_value(std::declval<Part&>()))>;

template <class Part, class = void>
inline constexpr bool kIsResizable = false;
template <class Part>
inline constexpr bool kIsResizable<Part, std::void_t<decltype(std::declval<Part&>().resize(0))>> = kIsContiguous<Part>;

// A copy of it has values of its own, unlike that of a span.
template <class Part>
inline constexpr bool kOwnsItsValues =
    !kIsContiguous<Part> || kIsResizable<Part> || (std::is_aggregate_v<Part> && !std::is_array_v<Part>);

// A part that cannot be resized has the size of the bytes.
template <class Part>
void assign_part(Part& part, std::string_view bytes) {
    if constexpr (kIsResizable<Part>) {
        part.resize(bytes.size() / sizeof(ElementOf<Part>));
    }
    bytes.copy(reinterpret_cast<char*>(first_value(part)), bytes.size());
}

}  // namespace ddlaunch::detail
