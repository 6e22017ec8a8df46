// The memory of the values that a program passes to Snapshots and Checkpoints.
//
// A value is plain data, a vector, array, string, span or Buffer of plain data, or a vector or array of those. A type
// that is known to hold pointers is refused at compile time.
#pragma once

#include <cstddef>
#include <string_view>
#include <type_traits>
#include <vector>

#include <ddlaunch/detail/parts.hpp>
#include <ddlaunch/detail/plain_data.hpp>

namespace ddlaunch::detail {

// Whether each of its elements has memory elsewhere, as in a vector of Buffers.
template <class Value>
constexpr bool is_list() {
    using Element = ElementOf<Value>;
    return kIsContiguous<Value> && kIsContiguous<Element> && contents_of<Element>() == Contents::kPointers;
}

// Whether the memory that is saved of it ends with the value.
template <class Value>
constexpr bool owns_saved_memory() {
    if constexpr (is_list<Value>()) {
        return kOwnsItsValues<Value> && owns_saved_memory<std::remove_cv_t<ElementOf<Value>>>();
    } else {
        return kOwnsItsValues<Value>;
    }
}

// Calls `visit(start, bytes)` for each stretch of the value's memory.
template <class Value, class Visit>
void visit_memory(Value& value, const Visit& visit) {
    if constexpr (is_list<Value>()) {
        for (std::size_t index = 0; index < std::size(value); ++index) {
            detail::visit_memory(std::data(value)[index], visit);
        }
    } else {
        static_assert(contents_of<ElementOf<Value>>() != Contents::kPointers,
                      "this type holds pointers, which mean nothing after a restart: pass its members one by one, "
                      "and ddlaunch::Buffer(pointer, bytes) for what they point to; if you do want the addresses, "
                      "specialise ddlaunch::kIsPlainData");
        visit(detail::first_value(value), detail::bytes_of_part(value).size());
    }
}

template <class... Values>
std::vector<std::string_view> bytes_to_save(const Values&... values) {
    std::vector<std::string_view> stretches;
    [[maybe_unused]] const auto add = [&stretches](const void* start, std::size_t bytes) {
        stretches.emplace_back(static_cast<const char*>(start), bytes);
    };
    (detail::visit_memory(values, add), ...);
    return stretches;
}

}  // namespace ddlaunch::detail
