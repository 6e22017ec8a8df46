// Templates that give checkpoints and collectives the raw bytes of a program's values.
//
// A type that only points to its data is refused at compile time, as far as the compiler can detect that.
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

// Whether Value supports std::data() and std::size(), and its elements are not void. kIsContiguous requires only
// std::data().
template <class Value, class = void>
inline constexpr bool kIsSequence = false;
template <class Value>
inline constexpr bool kIsSequence<
    Value, std::void_t<decltype(*std::data(std::declval<Value&>())), decltype(std::size(std::declval<Value&>()))>> =
    true;

// Returns a pointer to the first element of a vector, array, string or span, or to `part` itself if it is a single
// value.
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

// Whether copying a Part also copies its elements. That is true of a vector, for example, but not of a span.
template <class Part>
inline constexpr bool kOwnsItsValues =
    !kIsContiguous<Part> || kIsResizable<Part> || (std::is_aggregate_v<Part> && !std::is_array_v<Part>);

// Copies `bytes` into `part`, and resizes a vector or string to fit. Any other part must already have the right size.
template <class Part>
void assign_part(Part& part, std::string_view bytes) {
    if constexpr (kIsResizable<Part>) {
        part.resize(bytes.size() / sizeof(ElementOf<Part>));
    }
    bytes.copy(reinterpret_cast<char*>(first_value(part)), bytes.size());
}

}  // namespace ddlaunch::detail
