// Converts a libtorch tensor into a StatePiece, the description of memory that ddlaunch::Training saves and restores.
//
// Programs include <ddlaunch/libtorch.hpp> instead.
#pragma once

#include <torch/cuda.h>
#include <torch/types.h>

#include <algorithm>
#include <cstdint>
#include <memory>
#include <numeric>
#include <stdexcept>
#include <string>
#include <utility>

#include <ddlaunch/detail/piece_list.hpp>

namespace ddlaunch::detail {

inline std::string name_of_scalar_type(at::ScalarType type) {
    constexpr std::pair<at::ScalarType, const char*> kSafetensorsNames[] = {{at::kFloat, "F32"},
                                                                            {at::kBFloat16, "BF16"},
                                                                            {at::kHalf, "F16"},
                                                                            {at::kDouble, "F64"},
                                                                            {at::kFloat8_e4m3fn, "F8_E4M3"},
                                                                            {at::kFloat8_e5m2, "F8_E5M2"},
                                                                            {at::kChar, "I8"},
                                                                            {at::kShort, "I16"},
                                                                            {at::kInt, "I32"},
                                                                            {at::kLong, "I64"},
                                                                            {at::kByte, "U8"},
                                                                            {at::kUInt16, "U16"},
                                                                            {at::kUInt32, "U32"},
                                                                            {at::kUInt64, "U64"},
                                                                            {at::kBool, "BOOL"}};
    for (const auto& [known, name] : kSafetensorsNames) {
        if (known == type) {
            return name;
        }
    }
    return c10::toString(type);
}

inline Shape order_of_axes(const at::Tensor& dense) {
    Shape order(dense.is_contiguous() ? 0 : dense.sizes().size());
    std::iota(order.begin(), order.end(), 0);
    std::stable_sort(order.begin(), order.end(), [strides = dense.strides()](std::uint64_t one, std::uint64_t other) {
        return strides[one] > strides[other];
    });
    return order;
}

// Waits for all streams of the tensor's GPU, as ddlaunch does before its own copies. A copy by libtorch would wait only
// for the current stream.
inline void await_work_on(const at::Tensor& tensor) {
    if (tensor.is_cuda()) {
        torch::cuda::synchronize(tensor.get_device());
    }
}

// Returns a contiguous host copy of the tensor. For a strided GPU tensor, libtorch first makes a contiguous temporary
// on the GPU. If GPU memory is too short for that, the whole strided range is copied to the host and compacted there.
inline at::Tensor dense_copy_on_host(const at::Tensor& tensor) {
    const at::Tensor dense = at::empty(tensor.sizes(), at::dtype(tensor.scalar_type()));
    await_work_on(tensor);
    try {
        return dense.copy_(tensor.detach());
    } catch (const c10::OutOfMemoryError&) {
        std::int64_t span = 1;
        for (std::int64_t axis = 0; axis < tensor.dim(); ++axis) {
            span += (tensor.size(axis) - 1) * tensor.stride(axis);
        }
        return dense.copy_(tensor.detach().as_strided({span}, {1}).cpu().as_strided(tensor.sizes(), tensor.strides()));
    }
}

// Describes `tensor` for a snapshot. A dense CPU or CUDA tensor is saved and loaded in place. Any other tensor, such as
// one with gaps between its elements, goes through a temporary copy on the host.
inline StatePiece piece_of_tensor(const std::string& name, const at::Tensor& tensor, PieceList& pieces) {
    if (!tensor.defined() || tensor.layout() != at::kStrided || tensor.is_quantized() || tensor.is_nested() ||
        tensor.is_meta()) {
        throw std::invalid_argument("training: `" + name +
                                    "` is an undefined, sparse, quantized, nested or meta tensor; name a dense one");
    }
    StatePiece piece;
    at::Tensor dense = tensor;
    const bool is_stored_as_seen = tensor.is_non_overlapping_and_dense() && !tensor.is_conj() && !tensor.is_neg();
    if (!is_stored_as_seen || !(tensor.is_cpu() || tensor.is_cuda())) {
        dense = dense_copy_on_host(tensor);
        piece.copy = std::make_shared<at::Tensor>(dense);
        pieces.after_load([tensor, dense] {
            const at::IntArrayRef strides = tensor.strides();
            const bool is_expanded = std::count(strides.begin(), strides.end(), 0) > 0;
            // libtorch cannot write to an expanded tensor (stride 0), so skip the copy if it has the right values.
            if (!is_expanded || !tensor.cpu().equal(dense)) {
                tensor.detach().copy_(dense);
                await_work_on(tensor);
            }
        });
    }
    piece.name = name;
    piece.data = dense.data_ptr();
    piece.type = name_of_scalar_type(dense.scalar_type());
    piece.element_bytes = dense.itemsize();
    piece.shape.assign(dense.sizes().begin(), dense.sizes().end());
    piece.order = order_of_axes(dense);
    return piece;
}

}  // namespace ddlaunch::detail
