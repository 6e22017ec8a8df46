// Finds the memory ranges of the values that a program passes to Snapshots and Checkpoints.
//
// A value is plain data, a vector, array, string, span or Buffer of plain data, or a vector or array of those. A struct
// that holds pointers is saved byte for byte, with a warning at run time. There is no compile-time diagnostic for such
// a struct, because a correct program may ignore the pointers or set them again after a load.
#pragma once

#include <cstddef>
#include <string_view>
#include <type_traits>
#include <vector>

#include <ddlaunch/detail/parts.hpp>
#include <ddlaunch/detail/plain_data.hpp>
#include <ddlaunch/export.hpp>

namespace ddlaunch::detail {

// Warns that a saved type holds pointers. The warning appears once per process, and only on rank 0. `signature` comes
// from signature_with(), and supplies the type's name.
DDLAUNCH_API void warn_of_saved_pointers(const char* signature);

// Returns this function's signature, which contains the name of Type. Unlike typeid, this also works under -fno-rtti.
template <class Type>
const char* signature_with() {
    return __PRETTY_FUNCTION__;
}

// Returns whether Value is a container whose elements each point to their own data, such as a vector of Buffers.
template <class Value>
constexpr bool is_list() {
    using Element = ElementOf<Value>;
    if constexpr (!kIsContiguous<Value> || !kIsSequence<Element>) {
        return false;
    } else if constexpr (std::is_aggregate_v<Element> && std::is_trivially_copyable_v<Element> &&
                         contents_of<ElementOf<Element>>() == Contents::kPointers) {
        return is_list<Element>();  // false for std::array<int*, 2>, which is saved like any struct with pointers
    } else {
        return contents_of<Element>() == Contents::kPointers;
    }
}

// Returns whether a Value owns all the memory that is saved for it, so that destroying the value frees that memory.
template <class Value>
constexpr bool owns_saved_memory() {
    if constexpr (is_list<Value>()) {
        return kOwnsItsValues<Value> && owns_saved_memory<std::remove_cv_t<ElementOf<Value>>>();
    } else {
        return kOwnsItsValues<Value>;
    }
}

// Calls `visit(start, bytes)` for each contiguous range of the value's memory.
template <class Value, class Visit>
void visit_memory(Value& value, const Visit& visit) {
    if constexpr (is_list<Value>()) {
        for (std::size_t index = 0; index < std::size(value); ++index) {
            detail::visit_memory(std::data(value)[index], visit);
        }
    } else {
        using Element = std::remove_cv_t<ElementOf<Value>>;
        if constexpr (contents_of<Element>() == Contents::kPointers) {
            warn_of_saved_pointers(signature_with<Element>());
        }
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
