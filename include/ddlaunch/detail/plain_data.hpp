// Finds out at compile time whether a type holds pointers, which would mean nothing to the process that loads them.
//
// C++ shows the members of an aggregate only through its initialisation. So this header asks whether `Type{a, b, ...}`
// compiles with arguments that convert only to harmless types. It cannot see into unions, into classes with
// constructors or private members, or beyond the first kMaxInspectedMembers members and array elements.
#pragma once

#include <array>
#include <cstddef>
#include <functional>
#include <iterator>
#include <optional>
#include <string_view>
#include <type_traits>
#include <utility>

#include <ddlaunch/detail/parts.hpp>

// CUDA's narrow floating-point types. They are declared here, so that a program needs no header of CUDA.
// NOLINTBEGIN(bugprone-reserved-identifier,readability-identifier-naming)
struct __half;
struct __nv_bfloat16;
struct __nv_fp8_e4m3;
struct __nv_fp8_e5m2;
// NOLINTEND(bugprone-reserved-identifier,readability-identifier-naming)

namespace ddlaunch {

// Specialise this as true to declare that a type holds no pointers, so that it can be saved byte for byte:
//
//   template <>
//   inline constexpr bool ddlaunch::kIsPlainData<Meter> = true;
template <class Type>
inline constexpr bool kIsPlainData = false;

namespace detail {

// The dtype name in the safetensors format for each of CUDA's narrow floating-point types. It is empty for other types.
template <class Type>
inline constexpr std::string_view kCudaTypeName = std::is_same_v<Type, ::__half>          ? "F16"
                                                  : std::is_same_v<Type, ::__nv_bfloat16> ? "BF16"
                                                  : std::is_same_v<Type, ::__nv_fp8_e4m3> ? "F8_E4M3"
                                                  : std::is_same_v<Type, ::__nv_fp8_e5m2> ? "F8_E5M2"
                                                                                          : "";

// Says whether a type is free of pointers, cannot be inspected, or holds pointers. The order matters, because the
// values are compared with < and >: later values are less safe to save.
enum class Contents { kPlain, kUnknown, kPointers };

inline constexpr std::size_t kMaxInspectedMembers = 64;

template <class Type>
constexpr Contents contents_of();

// Returns whether Type is a non-owning view, such as a span, string_view or Buffer. A view is recognised by being no
// larger than a pointer and a size, and by data() returning the same type for a const and a non-const object.
template <class Type>
constexpr bool is_view() {
    if constexpr (kIsContiguous<const Type> && std::is_trivially_copyable_v<Type> && !std::is_array_v<Type>) {
        using Data = decltype(std::data(std::declval<Type&>()));
        using ConstData = decltype(std::data(std::declval<const Type&>()));
        return std::is_same_v<Data, ConstData> && alignof(Type) == alignof(void*) && sizeof(Type) <= 2 * sizeof(void*);
    } else {
        return false;
    }
}

template <class Type, class = void>
inline constexpr bool kIsLikePointer = std::is_pointer_v<Type> || std::is_member_function_pointer_v<Type>;
template <class Type>
inline constexpr bool kIsLikePointer<std::reference_wrapper<Type>> = true;
template <class Type>
inline constexpr bool kIsLikePointer<Type, std::void_t<typename Type::iterator_category, typename Type::reference>> =
    std::is_reference_v<typename Type::reference>;

// Wrapped<Type>::Element is the element type of an array or a std::optional, and void for other types.
template <class Type>
struct Wrapped {
    using Element = std::conditional_t<std::is_array_v<Type>, std::remove_extent_t<Type>, void>;
};
template <class Type, std::size_t kSize>
struct Wrapped<std::array<Type, kSize>> {
    using Element = Type;
};
template <class Type>
struct Wrapped<std::optional<Type>> {
    using Element = Type;
};

// A test argument for the aggregate initialisation of `Owner`. It converts to any member type whose Contents value is
// at most `kWorst`. The conversions to all other types exist but are private, so that the initialisation fails. If they
// were missing, or deleted under Clang, the compiler would apply brace elision and try the member's own first member.
template <class Owner, Contents kWorst, std::size_t kIndex>
struct MemberProbe {
    template <class Member>
    using IfMember = std::enable_if_t<!std::is_same_v<std::remove_cv_t<Member>, Owner>, int>;

    template <class Member, IfMember<Member> = 0, std::enable_if_t<(contents_of<Member>() <= kWorst), int> = 0>
    operator Member() const;

private:
    template <class Member, IfMember<Member> = 0, std::enable_if_t<(contents_of<Member>() > kWorst), long> = 0>
    operator Member() const;
};

#pragma GCC diagnostic push
#pragma GCC diagnostic ignored "-Wmissing-field-initializers"
#pragma GCC diagnostic ignored "-Wmissing-braces"
#pragma GCC diagnostic ignored "-Wconversion"
// takes_members() tests whether the probes can initialise `Type`. It is a pair of overloads because, in a partial
// specialisation, g++ 11 treats a probe's private conversion as a compile error and not as a failed match.
template <class Type, Contents kWorst, std::size_t... kIndex,
          class = decltype(Type{MemberProbe<Type, kWorst, kIndex>()...})>
std::true_type takes_members(std::index_sequence<kIndex...> indexes);
template <class Type, Contents kWorst>
std::false_type takes_members(...);

template <class Type, Contents kWorst, class Indexes>
inline constexpr bool kTakesMembers = decltype(detail::takes_members<Type, kWorst>(Indexes()))::value;

template <class Type, class Indexes, class = void>
inline constexpr bool kHasFurtherMembers = false;
template <class Type, std::size_t... kIndex>
inline constexpr bool
    kHasFurtherMembers<Type, std::index_sequence<kIndex...>,
                       std::void_t<decltype(Type{MemberProbe<Type, Contents::kPointers, kIndex>()..., {}})>> = true;
#pragma GCC diagnostic pop

// Classifies an aggregate by its members. It finds their number by lowering kCount until an initialiser list of that
// length compiles, and then tests whether any of them holds pointers.
template <class Type, std::size_t kCount = kMaxInspectedMembers>
constexpr Contents contents_of_members() {
    using Members = std::make_index_sequence<kCount>;
    if constexpr (kCount == 0) {
        return std::is_empty_v<Type> ? Contents::kPlain : Contents::kUnknown;
    } else if constexpr (!kTakesMembers<Type, Contents::kPointers, Members>) {
        return contents_of_members<Type, kCount - 1>();
    } else if constexpr (!kTakesMembers<Type, Contents::kUnknown, Members>) {
        return Contents::kPointers;
    } else {
        constexpr bool kMayHoldReferences = !std::is_copy_assignable_v<Type>;
        constexpr bool kIsAllSeen = !kHasFurtherMembers<Type, Members> && !kMayHoldReferences;
        return kIsAllSeen && kTakesMembers<Type, Contents::kPlain, Members> ? Contents::kPlain : Contents::kUnknown;
    }
}

template <class Qualified>
constexpr Contents contents_of() {
    using Type = std::remove_cv_t<Qualified>;
    if constexpr (std::is_arithmetic_v<Type> || std::is_enum_v<Type> || !kCudaTypeName<Type>.empty() ||
                  (kIsPlainData<Type> && std::is_trivially_copyable_v<Type>)) {
        return Contents::kPlain;
    } else if constexpr (!std::is_trivially_copyable_v<Type> || kIsLikePointer<Type>) {
        return Contents::kPointers;
    } else if constexpr (!std::is_void_v<typename Wrapped<Type>::Element>) {
        return contents_of<typename Wrapped<Type>::Element>();
    } else if constexpr (std::is_aggregate_v<Type> && std::is_class_v<Type>) {
        return contents_of_members<Type>();
    } else {
        return is_view<Type>() ? Contents::kPointers : Contents::kUnknown;
    }
}

}  // namespace detail
}  // namespace ddlaunch
