// The CUDA runtime's calls that allocate, copy and share memory.
#include <driver_types.h>

#include <cstdlib>
#include <cstring>

#include "contexts.hpp"
#include "copies.hpp"
#include "devices.hpp"
#include "faults.hpp"
#include "memory.hpp"
#include "streams.hpp"

using namespace simulated_gpu;

namespace {

size_t free_memory() {
    const int device = current_device();
    return kMemoryBytes - (is_device(device) ? static_cast<size_t>(fault_value(visible_gpus()[device], "used")) : 0);
}

cudaError_t allocate_into(void** address, size_t size, MemoryKind kind, bool is_from_pool = false) {
    if (kind == MemoryKind::kDevice && size > free_memory()) {
        return cudaErrorMemoryAllocation;
    }
    *address = allocate(size, kind, is_from_pool);
    return *address != nullptr ? context_error() : cudaErrorMemoryAllocation;
}

}  // namespace

extern "C" {

cudaError_t cudaMalloc(void** address, size_t size) {
    return allocate_into(address, size, MemoryKind::kDevice);
}

cudaError_t cudaMallocManaged(void** address, size_t size) {
    return cudaMalloc(address, size);
}

cudaError_t cudaMallocAsync(void** address, size_t size) {
    return allocate_into(address, size, MemoryKind::kDevice, /*is_from_pool=*/true);
}

cudaError_t cudaMallocFromPoolAsync(void** address, size_t size) {
    return cudaMallocAsync(address, size);
}

cudaError_t cudaHostAlloc(void** address, size_t size) {
    return allocate_into(address, size, MemoryKind::kPinned);
}

cudaError_t cudaMallocHost(void** address, size_t size) {
    return cudaHostAlloc(address, size);
}

// It waits for the whole device, as the real one does.
cudaError_t cudaFree(void* address) {
    need_context();
    if (const auto allocation = allocation_at(address); address != nullptr) {
        if (!allocation || allocation->base != address || allocation->kind != MemoryKind::kDevice) {
            return cudaErrorInvalidValue;
        }
        wait_for_device(allocation->device);
        release(address);
    }
    return context_error();
}

cudaError_t cudaFreeAsync(void* address, void* stream) {
    enqueue_action(stream_of(stream), [address] { release(address); });
    return cudaSuccess;
}

cudaError_t cudaFreeHost(void* address) {
    release(address);
    return cudaSuccess;
}

cudaError_t cudaHostGetDevicePointer(void** on_device, void* on_host) {
    *on_device = on_host;
    return cudaSuccess;
}

cudaError_t cudaHostRegister(void* address, size_t size, unsigned flags) {
    if (is_device(current_device()) && fault_value(visible_gpus()[current_device()], "no_pinning") != 0) {
        return cudaErrorMemoryAllocation;
    }
    constexpr size_t kMaxPinBytes = size_t{2} << 30U;  // as on Linux 6.11 to 6.13
    constexpr unsigned kFlags =
        cudaHostRegisterPortable | cudaHostRegisterMapped | cudaHostRegisterIoMemory | cudaHostRegisterReadOnly;
    if (address == nullptr || size == 0 || size > kMaxPinBytes || (flags & ~kFlags) != 0 || is_device_memory(address) ||
        !populate(address, size, (flags & cudaHostRegisterReadOnly) == 0)) {
        return cudaErrorInvalidValue;
    }
    if (const char* const speed = std::getenv("SIMULATED_GPU_PINNING_SPEED"); speed != nullptr) {
        occupy_driver(std::chrono::duration<double>(static_cast<double>(size) / std::atof(speed)));
    }
    return register_memory(address, size) ? cudaSuccess : cudaErrorHostMemoryAlreadyRegistered;
}

cudaError_t cudaHostUnregister(void* address) {
    return unregister_memory(address) ? cudaSuccess : cudaErrorHostMemoryNotRegistered;
}

cudaError_t cudaMemcpyAsync(void* to, const void* from, size_t size, cudaMemcpyKind /*kind*/, void* stream) {
    return enqueue_copy(stream_of(stream), {to, from, size}) ? context_error() : cudaErrorInvalidValue;
}

cudaError_t cudaMemcpyPeerAsync(void* to, int /*to_device*/, const void* from, int /*from_device*/, size_t size,
                                void* stream) {
    return cudaMemcpyAsync(to, from, size, cudaMemcpyDeviceToDevice, stream);
}

// As in CUDA, a copy into device memory may be on its way when the call returns, unless its source is pinned.
cudaError_t cudaMemcpy(void* to, const void* from, size_t size, cudaMemcpyKind kind) {
    const bool is_from_pageable = !allocation_at(from);
    if (is_from_pageable) {
        enqueue_action(legacy_stream(), [] {});  // it waits for the blocking streams
        wait_for(mark(legacy_stream()));
    }
    const cudaError_t error = cudaMemcpyAsync(to, from, size, kind, cudaStreamLegacy);
    if (!is_device_memory(to) || !(is_from_pageable || is_device_memory(from))) {
        wait_for(mark(legacy_stream()));
    }
    return error != cudaSuccess ? error : context_error();
}

cudaError_t cudaMemsetAsync(void* address, int value, size_t size, void* stream) {
    if (size > 0 && !use_memory(address, size)) {
        return cudaErrorInvalidValue;
    }
    enqueue_action(stream_of(stream), [address, value, size] { fill(address, value, size); });
    return context_error();
}

cudaError_t cudaMemset(void* address, int value, size_t size) {
    return cudaMemsetAsync(address, value, size, cudaStreamLegacy);
}

cudaError_t cudaMemGetInfo(size_t* available, size_t* total) {
    *available = free_memory();
    *total = kMemoryBytes;
    return context_error();
}

cudaError_t cudaMemPoolCreate(void** pool) {
    static char any_pool;
    *pool = &any_pool;
    return cudaSuccess;
}

cudaError_t cudaDeviceGetDefaultMemPool(void** pool) {
    return cudaMemPoolCreate(pool);
}

cudaError_t cudaPointerGetAttributes(cudaPointerAttributes* attributes, void* address) {
    const auto allocation = allocation_at(address);
    const bool on_device = allocation && allocation->kind == MemoryKind::kDevice;
    attributes->type = on_device ? cudaMemoryTypeDevice : allocation ? cudaMemoryTypeHost : cudaMemoryTypeUnregistered;
    attributes->device = allocation ? allocation->device : cudaInvalidDeviceId;
    attributes->devicePointer = allocation ? address : nullptr;
    attributes->hostPointer = on_device ? nullptr : address;
    return cudaSuccess;
}

// Only kernels would use a peer's buffer, so the importer gets memory of its own, of the same size.
cudaError_t cudaIpcGetMemHandle(cudaIpcMemHandle_t* handle, void* address) {
    const auto allocation = allocation_at(address);
    if (!allocation) {
        return cudaErrorInvalidValue;
    }
    *handle = {};
    std::memcpy(handle->reserved, &allocation->size, sizeof allocation->size);
    return cudaSuccess;
}

cudaError_t cudaIpcOpenMemHandle(void** address, cudaIpcMemHandle_t handle) {
    size_t size = 0;
    std::memcpy(&size, handle.reserved, sizeof size);
    return cudaMalloc(address, size);
}

cudaError_t cudaIpcCloseMemHandle(void* address) {
    release(address);
    return cudaSuccess;
}

}  // extern "C"
