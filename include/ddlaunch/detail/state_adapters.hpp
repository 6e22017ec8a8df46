// Describes plain data, containers, random engines and samplers as the named tensors ("pieces") that ddlaunch::Training
// saves.
//
// Each specialisation of StateAdapter<Type> handles one kind of object, and <ddlaunch/libtorch.hpp> adds more. A type
// that may hold pointers is refused at compile time.
#pragma once

#include <cstddef>
#include <cstdint>
#include <memory>
#include <random>
#include <string>
#include <type_traits>
#include <utility>

#include <ddlaunch/detail/piece_list.hpp>
#include <ddlaunch/detail/plain_data.hpp>
#include <ddlaunch/sampler.hpp>

namespace ddlaunch::detail {

template <class Type, class... Others>
inline constexpr bool kIsOneOf = (std::is_same_v<Type, Others> || ...);

template <class Type>
inline constexpr bool kIsRandomEngine =
    kIsOneOf<Type, std::mt19937, std::mt19937_64, std::minstd_rand, std::minstd_rand0, std::ranlux24, std::ranlux48,
             std::ranlux24_base, std::ranlux48_base, std::knuth_b>;

// Whether Type is a standard class that is known to be safe to save byte for byte. A normal distribution needs saving
// because it generates two numbers at a time, and keeps the second for its next call.
template <class Type>
inline constexpr bool kIsKnownAsPlain =
    kIsRandomEngine<Type> || kIsOneOf<Type, std::normal_distribution<float>, std::normal_distribution<double>>;

template <class Element>
std::string type_name() {
    if constexpr (std::is_same_v<Element, bool>) {
        return "BOOL";
    } else if constexpr (kIsOneOf<Element, char, std::byte>) {
        // char is always saved as unsigned, because its signedness depends on the platform.
        return "U8";
    } else if constexpr (std::is_floating_point_v<Element>) {
        return "F" + std::to_string(8 * sizeof(Element));
    } else if constexpr (std::is_integral_v<Element>) {
        return (std::is_signed_v<Element> ? "I" : "U") + std::to_string(8 * sizeof(Element));
    } else if constexpr (!kCudaTypeName<Element>.empty()) {
        return std::string(kCudaTypeName<Element>);
    } else {
        return "BYTES" + std::to_string(sizeof(Element));
    }
}

// Describes the elements at `data` as a tensor of `shape`. If Element is itself an array, its length becomes an
// additional innermost axis.
template <class Element>
StatePiece piece_of(const std::string& name, const void* data, Shape shape) {
    using Inner = typename Wrapped<Element>::Element;
    if constexpr (kIsContiguous<Element> && !std::is_void_v<Inner>) {
        shape.push_back(sizeof(Element) / sizeof(Inner));
        return piece_of<Inner>(name, data, std::move(shape));
    } else {
        static_assert(contents_of<Element>() != Contents::kPointers,
                      "this type holds pointers, which mean nothing after a restart: name its members one by one, and "
                      "ddlaunch::View(pointer, shape) for what they point to; libtorch's types need "
                      "<ddlaunch/libtorch.hpp>");
        static_assert(contents_of<Element>() != Contents::kUnknown || kIsKnownAsPlain<Element>,
                      "ddlaunch cannot see whether this type holds pointers: name its members one by one, or if it "
                      "has none, write `template <> inline constexpr bool ddlaunch::kIsPlainData<Type> = true;`; "
                      "for a type of number, name ddlaunch::View(pointer, shape, \"BF16\") or the like");
        return {name, const_cast<void*>(data), type_name<Element>(), sizeof(Element), std::move(shape)};
    }
}

// Says whether replicated(), shard() and own() keep a reference to the object that they are given, or a copy.
enum class Holding {
    // The object contains the state. It is held by reference, so it must not be a temporary.
    kReference,
    // The object only points to the state, so it is copied.
    kCopy,
    // The object only points to the state, but the program may reassign it. A variable is therefore held by reference,
    // and only a temporary is copied.
    kCopyOfTemporary
};

// The primary template saves a single value of plain data.
template <class Value, class = void>
struct StateAdapter {
    static constexpr Holding kHolding = Holding::kReference;

    static void list(const std::string& name, Value& value, PieceList& pieces) {
        pieces.add(piece_of<Value>(name, std::addressof(value), {}));
        if constexpr (kIsRandomEngine<Value>) {
            pieces.seed_on_new_rank([&value](std::uint64_t unique) {
                std::seed_seq seeds{static_cast<std::uint64_t>(value()), unique, unique >> 32U};
                value.seed(seeds);
            });
        }
    }
};

template <class Value>
void list_pieces(const std::string& name, const Value& value, PieceList& pieces) {
    StateAdapter<Value>::list(name, const_cast<Value&>(value), pieces);
}

// Saves a vector, array, string, span or Buffer. Elements of plain data form one tensor. Other elements are saved one
// by one, as NAME.0, NAME.1 and so on.
template <class Sequence>
struct StateAdapter<Sequence, std::enable_if_t<kIsSequence<Sequence>>> {
    using Element = std::remove_cv_t<ElementOf<Sequence>>;

    static constexpr Holding kHoldingOfContainer =
        StateAdapter<Element>::kHolding == Holding::kReference ? Holding::kReference : Holding::kCopyOfTemporary;
    static constexpr Holding kHolding = is_view<Sequence>() ? Holding::kCopy : kHoldingOfContainer;

    static void list(const std::string& name, Sequence& values, PieceList& pieces) {
        if constexpr (contents_of<Element>() != Contents::kPlain) {
            for (std::size_t index = 0; index < std::size(values); ++index) {
                detail::list_pieces(name + "." + std::to_string(index), std::data(values)[index], pieces);
            }
        } else if constexpr (kIsResizable<Sequence> && std::is_default_constructible_v<Element>) {
            list_resizable(name, values, pieces);
        } else {
            pieces.add(whole(name, values));
        }
    }

private:
    static StatePiece whole(const std::string& name, Sequence& values) {
        return piece_of<Element>(name, std::data(values), {static_cast<std::uint64_t>(std::size(values))});
    }

    static void list_resizable(const std::string& name, Sequence& values, PieceList& pieces) {
        StatePiece piece = whole(name, values);
        if (const auto length = pieces.resized_length(name)) {
            const auto resized = std::make_shared<Sequence>(values);
            resized->resize(*length);
            piece = whole(name, *resized);
            // Copy the loaded elements back. A move would discard the capacity that the program has reserved.
            pieces.after_load([&values, resized] { values = *resized; });
        }
        piece.is_resizable = true;
        pieces.add(std::move(piece));
    }
};

template <>
struct StateAdapter<Sampler> {
    static constexpr Holding kHolding = Holding::kReference;

    static void list(const std::string& name, Sampler& sampler, PieceList& pieces) {
        const ddl_sampler& state = sampler.state_;
        const char* const other_order = "so this epoch repeats some samples and leaves out others";
        list_pieces(name + ".position", state.position, pieces);
        pieces.add_setting(name + ".samples", static_cast<double>(state.samples), other_order);
        pieces.add_setting(name + ".seed", static_cast<double>(state.seed), other_order);
        pieces.add_setting(name + ".batch_size", static_cast<double>(state.batch_size),
                           "so the global batch changes, and an epoch has another number of steps");
    }
};

template <>
struct StateAdapter<LoaderSampler> {
    static constexpr Holding kHolding = Holding::kCopy;

    static void list(const std::string& name, LoaderSampler& sampler, PieceList& pieces) {
        list_pieces(name, sampler.progress_->sampler, pieces);
        list_pieces(name + ".is_epoch_done", sampler.progress_->is_epoch_done, pieces);
    }
};

template <class Value>
constexpr bool can_be_loaded() {
    if constexpr (kIsSequence<Value>) {
        return can_be_loaded<ElementOf<Value>>();
    } else {
        return !std::is_const_v<Value> || StateAdapter<std::remove_cv_t<Value>>::kHolding != Holding::kReference;
    }
}

template <class Value>
PieceLister lister_by_reference(const Value& value) {
    return [&value](const std::string& name, PieceList& pieces) {
        detail::list_pieces(name, value, pieces);
    };
}

template <class Argument>
PieceLister lister_of(Argument&& value) {
    using Given = std::remove_cv_t<std::remove_reference_t<Argument>>;
    using Value = std::conditional_t<std::is_function_v<Given>, Given*, Given>;
    constexpr Holding kHolding = StateAdapter<Value>::kHolding;
    static_assert(can_be_loaded<std::remove_reference_t<Argument>>(), "a resume writes to state: it cannot be const");
    if constexpr (std::is_lvalue_reference_v<Argument> && kHolding != Holding::kCopy) {
        return detail::lister_by_reference(value);
    } else {
        static_assert(kHolding != Holding::kReference, "a temporary is gone before the first step: name a variable");
        return [copy = Value(std::forward<Argument>(value))](const std::string& name, PieceList& pieces) mutable {
            detail::list_pieces(name, copy, pieces);
        };
    }
}

}  // namespace ddlaunch::detail
