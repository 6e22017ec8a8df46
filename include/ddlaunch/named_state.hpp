// replicated(), shard() and own() declare, each under a name, the variables that a ddlaunch::Training saves and
// restores.
//
// Each function takes a number, a struct of plain data, an engine or a normal distribution of <random>, a Sampler, a
// View, a Buffer, or a vector, array, string or span of those. Elements that are not plain data are saved as NAME.0,
// NAME.1 and so on. <ddlaunch/libtorch.hpp> adds libtorch's types.
//
// A variable is held by reference, and must outlive the Training. Its memory is looked up for each snapshot, so a
// vector may be reallocated or swapped. If the program resizes a vector of plain data, a resume restores the new size,
// unless the vector is a shard. A View, Buffer or span is copied, so the memory that it points to must not move. For
// memory that moves, pass a Resizable, a SaveAndLoad, or a function that returns the current View.
//
// The Training calls these callbacks in its constructor, and in step_done() and finish() around a snapshot. It also
// asks for the Views of weights a few times a minute. Callbacks must not use the Training or wait for other ranks. A
// resume first loads the state that has no callbacks. It then calls the `load` and `resize` callbacks in the order in
// which the state was listed, and last fills the Views that callbacks return.
//
// A pointer means nothing after a restart, so a type that holds one does not compile. Name its members instead. C++
// cannot look into a union, a class with constructors or private members, or a struct with over 64 members and array
// elements. If such a type has no pointers, say so outside any function:
//
//   template <>
//   inline constexpr bool ddlaunch::kIsPlainData<Meter> = true;
//
// The classes Snapshots and Checkpoints are less strict: they accept types that they cannot look into. They refuse a
// plain pointer at compile time, and warn at run time about a struct that holds pointers.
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
    // Describes untyped memory. `type` is a dtype name of the safetensors format, such as "BF16", "F16" or "F8_E4M3".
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

// Describes a buffer whose length (the size of its first axis) changes during the training, and may be 0. If the
// snapshot has a different length, a resume calls `resize` with that length, and `view` must then return memory of the
// new size. A shard is never resized.
struct Resizable {
    std::function<View()> view;
    std::function<void(std::uint64_t)> resize;
};

// Describes state that the program serialises itself, such as a data loader's. `save` must not change the state, and
// must write the same bytes for the same state, so it must not write addresses or times. If `save` throws or its stream
// fails, that snapshot fails. If `load` throws or its stream fails before the end, the Training's constructor throws. A
// SaveAndLoad cannot be passed to shard().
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

// Selects callables that take no arguments and return a View. It deduces the signature and does not try a call, because
// trying a variadic call operator, such as that of libtorch's modules, could be a compile error.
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

// One entry of a Training's state, as returned by replicated(), shard() and own(). The name must be unique in its
// Training, and must not begin with a dot.
struct NamedState {
    std::string name;
    detail::StateKind kind;
    detail::PieceLister list;
    Shape global_shape{};
    Shape offsets{};
};

// Declares state that is equal on all ranks. Each node stores one copy, and a resume restores it on every rank, at any
// world size.
template <class Value>
[[nodiscard]] NamedState replicated(std::string name, Value&& value) {
    return {std::move(name), detail::StateKind::kReplicated, detail::lister_of(std::forward<Value>(value))};
}

// Declares this rank's rectangular region of a larger tensor. A one-dimensional value is taken to hold whole rows of
// that tensor. Together the ranks' regions must cover the tensor; a region may be empty or equal to another rank's. A
// resume may divide the tensor differently. To resume at another world size, every rank must declare the tensor.
//
//   ddlaunch::shard(name, ddlaunch::View(weights, {rows, columns}), {all_rows, columns}, {first_row, 0})
template <class Value>
[[nodiscard]] NamedState shard(std::string name, Value&& value, Shape global_shape, Shape offsets) {
    return {std::move(name), detail::StateKind::kShard, detail::lister_of(std::forward<Value>(value)),
            std::move(global_shape), std::move(offsets)};
}

// Declares state that is restored only on the rank that saved it. A rank that was added after the snapshot keeps its
// initial values, but its random engines are reseeded; new ranks that had equal seeds get equal seeds again. If state
// that looks like weights is declared this way, a resume on more ranks is refused.
template <class Value>
[[nodiscard]] NamedState own(std::string name, Value&& value) {
    return {std::move(name), detail::StateKind::kOwn, detail::lister_of(std::forward<Value>(value))};
}

}  // namespace ddlaunch
