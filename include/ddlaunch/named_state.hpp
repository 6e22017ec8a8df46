// Names for the state of a ddlaunch::Training: replicated(), shard() and own().
//
// Each takes a number, a struct of plain data, an engine or a normal distribution of <random>, a Sampler, a View, a
// Buffer, or a vector, array, string or span of those. Elements that are not plain data are named NAME.0, NAME.1 and so
// on. <ddlaunch/libtorch.hpp> adds libtorch's types.
//
// A variable is held by reference, and must outlive the Training. Its memory is looked up for each snapshot, so a
// vector may be reallocated or swapped. If the program resizes a vector of plain data that is no shard, a resume does
// so too. A View, Buffer or span is copied, so its memory must stay where it is. For other memory, name a function
// that returns the current View, a Resizable or a SaveAndLoad.
//
// The Training calls such functions in its constructor, and in step_done() and finish() around a snapshot. They must
// not use the Training or wait for other ranks. A resume first loads the plain state. It then calls the functions
// `load` and `resize` in the order of the list, and last fills the Views that functions return.
//
// A pointer means nothing after a restart, so a type that holds one does not compile. Name its members instead. C++
// cannot look into a union, a class with constructors or private members, or a struct with over 64 members and array
// elements. If such a type has no pointers, say so outside any function:
//
//   template <>
//   inline constexpr bool ddlaunch::kIsPlainData<Meter> = true;
//
// Snapshots and Checkpoints refuse the pointers that they can see, and accept types that they cannot look into.
#pragma once

#include <functional>
#include <iosfwd>
#include <string>
#include <utility>

#include <ddlaunch/detail/state_adapters.hpp>
#include <ddlaunch/export.hpp>

namespace ddlaunch {

// A dense tensor in the memory of the host or of a CUDA device, with its last axis innermost. CUDA's __half,
// __nv_bfloat16, __nv_fp8_e4m3 and __nv_fp8_e5m2 count as numbers.
class View {
public:
    template <class Element>
    View(Element* data, Shape shape) : piece_(detail::piece_of<Element>("", data, std::move(shape))) {
        static_assert(!std::is_const_v<Element>, "a resume writes to a View: its elements cannot be const");
    }
    // `type` is a name of safetensors, such as "BF16", "F16" or "F8_E4M3".
    View(void* data, Shape shape, std::string type) : piece_{"", data, std::move(type), 0, std::move(shape)} {
    }

private:
    friend struct detail::StateAdapter<View>;
    detail::StatePiece piece_;
};

template <>
struct detail::StateAdapter<View> {
    static constexpr Holding kHolding = Holding::kCopy;

    static void list(const std::string& name, const View& view, PieceList& pieces) {
        StatePiece piece = view.piece_;
        piece.name = name;
        pieces.add(std::move(piece));
    }
};

// A buffer whose length, which is its first axis, changes. It may be empty. If the snapshot has another length, a
// resume calls `resize` with it, after which `view` must return that much memory. A shard is never resized.
struct Resizable {
    std::function<View()> view;
    std::function<void(std::uint64_t)> resize;
};

// State in the program's own format, such as a data loader's. `save` must not change the state, and must write the same
// bytes for the same state, so no addresses or times. If it throws or its stream fails, that snapshot fails. If `load`
// throws or its stream fails before the end, the Training's constructor throws. It cannot be a shard.
struct SaveAndLoad {
    std::function<void(std::ostream&)> save;
    std::function<void(std::istream&)> load;
};

template <>
struct detail::StateAdapter<Resizable> {
    static constexpr Holding kHolding = Holding::kCopy;

    DDLAUNCH_API DDLAUNCH_VECTORS static void list(const std::string& name, const Resizable& buffer, PieceList& pieces);
};

template <>
struct detail::StateAdapter<SaveAndLoad> {
    static constexpr Holding kHolding = Holding::kCopy;

    DDLAUNCH_API DDLAUNCH_VECTORS static void list(const std::string& name, const SaveAndLoad& functions,
                                                   PieceList& pieces);
};

namespace detail {

// Deduces a callable's std::function type for IfReturnsView. g++ 11 cannot deduce it inside an alias template.
template <class Function>
auto as_std_function(Function& function) -> decltype(std::function(function));

// A variadic call operator, such as that of libtorch's modules, is not tried, because its body may not compile.
template <class Function>
using IfReturnsView = std::enable_if_t<
    std::is_same_v<decltype(detail::as_std_function(std::declval<Function&>())), std::function<View()>>>;

template <class Function>
struct StateAdapter<Function, IfReturnsView<Function>> {
    static constexpr Holding kHolding = Holding::kCopy;

    static void list(const std::string& name, Function& view, PieceList& pieces) {
        StateAdapter<Resizable>::list(name, {[&view] { return view(); }, nullptr}, pieces);
    }
};

}  // namespace detail

// What the three functions below return. A name is unique in its Training, and does not begin with a dot.
struct NamedState {
    std::string name;
    detail::StateKind kind;
    detail::PieceLister list;
    Shape global_shape{};
    Shape offsets{};
};

// State that is equal on all ranks. Each node keeps it once, and every rank gets it, at any world size.
template <class Value>
[[nodiscard]] NamedState replicated(std::string name, Value&& value) {
    return {std::move(name), detail::StateKind::kReplicated, detail::lister_of(std::forward<Value>(value))};
}

// Names this rank's rectangular region of a larger tensor. A value with one axis is read as whole rows of that tensor.
// The ranks' regions must cover the tensor, and may be empty or equal. A resume may divide it in another way. To resume
// at another world size, every rank must name the tensor.
//
//   ddlaunch::shard(name, ddlaunch::View(weights, {rows, columns}), {all_rows, columns}, {first_row, 0})
template <class Value>
[[nodiscard]] NamedState shard(std::string name, Value&& value, Shape global_shape, Shape offsets) {
    return {std::move(name), detail::StateKind::kShard, detail::lister_of(std::forward<Value>(value)),
            std::move(global_shape), std::move(offsets)};
}

// State that only this rank gets back. A rank that was added after the snapshot keeps its initial values, except that
// its random engines are seeded anew; ranks that were seeded alike stay alike. Own weights are refused on more ranks.
template <class Value>
[[nodiscard]] NamedState own(std::string name, Value&& value) {
    return {std::move(name), detail::StateKind::kOwn, detail::lister_of(std::forward<Value>(value))};
}

}  // namespace ddlaunch
