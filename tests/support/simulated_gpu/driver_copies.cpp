// The CUDA driver's calls by which ddlaunch's library copies device memory without knowing the runtime.
#include <cuda.h>
#include <cuda_runtime_api.h>

#include "call_faults.hpp"
#include "contexts.hpp"
#include "copies.hpp"
#include "devices.hpp"
#include "driver_checks.hpp"
#include "faults.hpp"
#include "memory.hpp"
#include "streams.hpp"

using namespace simulated_gpu;

namespace {

constexpr size_t kMinHeldBytes = 4096;

// Stricter than CUDA, which also copies the memory of other contexts.
CUresult check_sides(const void* on_device, const void* on_host) {
    const auto allocation = allocation_at(on_device);
    return valid_if(allocation && allocation->kind == MemoryKind::kDevice && allocation->device == current_device() &&
                    on_host != nullptr && !is_device_memory(on_host));
}

// A copy whose error comes later stops halfway.
CUresult start_copy(Copy copy, CUstream handle, const CallFault& fault) {
    DDL_REQUIRE(fault.raise_now());
    const StreamPointer stream = stream_of(handle);
    copy.stops_halfway = fault.error != cudaSuccess;
    DDL_REQUIRE(valid_if(enqueue_copy(stream, copy)));
    fault.raise_later(stream->device, stream);
    return CUDA_SUCCESS;
}

CUresult start_copy_to_host(void* to, CUdeviceptr address, size_t size, CUstream stream, bool is_asynchronous) {
    DDL_REQUIRE(check_context());
    DDL_REQUIRE(check_stream(stream));
    if (size == 0) {
        return CUDA_SUCCESS;
    }
    Copy copy{to, reinterpret_cast<const void*>(address), size};
    DDL_REQUIRE(check_sides(copy.from, to));
    log_call("to_host");
    copy.may_outlast_call = true;
    copy.flips_a_bit = fault_value(visible_gpus()[static_cast<size_t>(current_device())], "wrong_copy") != 0;
    if (size >= kMinHeldBytes) {
        copy.is_held = Hold{};
    }
    return start_copy(copy, stream, fault_of_copy_to_host(is_asynchronous, allocation_at(to).has_value()));
}

}  // namespace

CUresult cuMemcpyDtoHAsync(void* to, CUdeviceptr address, size_t size, CUstream stream) {
    return start_copy_to_host(to, address, size, stream, /*is_asynchronous=*/true);
}

CUresult cuMemcpyDtoH(void* to, CUdeviceptr address, size_t size) {
    DDL_REQUIRE(check_unsafe_call());
    DDL_REQUIRE(start_copy_to_host(to, address, size, CU_STREAM_LEGACY, /*is_asynchronous=*/false));
    return cuStreamSynchronize(CU_STREAM_LEGACY);
}

// As in CUDA, a copy from pageable memory waits for earlier work, and may be on its way when the call returns.
CUresult cuMemcpyHtoD(CUdeviceptr address, const void* from, size_t size) {
    DDL_REQUIRE(check_stream(CU_STREAM_LEGACY));
    DDL_REQUIRE(check_unsafe_call());
    if (size == 0) {
        return CUDA_SUCCESS;
    }
    const Copy copy{reinterpret_cast<void*>(address), from, size};
    DDL_REQUIRE(check_sides(copy.to, from));
    log_call("to_device");
    DDL_REQUIRE(cudaStreamSynchronize(cudaStreamLegacy));
    DDL_REQUIRE(start_copy(copy, CU_STREAM_LEGACY, fault_of_copy_to_device()));
    return allocation_at(from) ? cuStreamSynchronize(CU_STREAM_LEGACY) : CUDA_SUCCESS;
}
