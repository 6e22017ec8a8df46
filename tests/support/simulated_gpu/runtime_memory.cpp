// The CUDA runtime's calls that allocate, copy and share memory.
#include <driver_types.h>

#include <cstring>
#include <vector>

#include "devices.hpp"
#include "faults.hpp"
#include "memory.hpp"
#include "proxy_queues.hpp"
#include "streams.hpp"

using namespace simulated_gpu;

namespace {

cudaError_t allocate_into(void** address, size_t size, MemoryKind kind) {
    *address = allocate(size, kind);
    return *address != nullptr ? context_error() : cudaErrorMemoryAllocation;
}

size_t free_memory() {
    const int device = current_device();
    return kMemoryBytes - (is_device(device) ? static_cast<size_t>(fault_value(visible_gpus()[device], "used")) : 0);
}

}  // namespace

extern "C" {

cudaError_t cudaMalloc(void** address, size_t size) {
    if (size > free_memory()) {
        return cudaErrorMemoryAllocation;
    }
    return allocate_into(address, size, MemoryKind::kDevice);
}

cudaError_t cudaMallocManaged(void** address, size_t size) {
    return cudaMalloc(address, size);
}

cudaError_t cudaMallocAsync(void** address, size_t size) {
    return cudaMalloc(address, size);
}

cudaError_t cudaMallocFromPoolAsync(void** address, size_t size) {
    return cudaMalloc(address, size);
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
    if (const auto allocation = allocation_at(address)) {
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

// As in CUDA, a copy has finished with pageable memory when the call returns.
cudaError_t cudaMemcpyAsync(void* to, const void* from, size_t size, cudaMemcpyKind /*kind*/, void* handle) {
    const StreamPointer stream = stream_of(handle);
    const bool captured = capture_of(stream) != nullptr;
    if (captured || allocation_at(from)) {
        enqueue_action(stream, [to, from, size] { std::memmove(to, from, size); });
    } else {
        watch_if_connection(from, size);
        const auto* bytes = static_cast<const char*>(from);
        enqueue_action(stream, [to, staged = std::vector(bytes, bytes + size)] {
            std::copy(staged.begin(), staged.end(), static_cast<char*>(to));
        });
    }
    if (!captured && !allocation_at(to)) {
        wait_for(mark(stream));
    }
    return context_error();
}

cudaError_t cudaMemcpy(void* to, const void* from, size_t size, cudaMemcpyKind kind) {
    cudaMemcpyAsync(to, from, size, kind, cudaStreamLegacy);
    wait_for(mark(legacy_stream()));
    return context_error();
}

cudaError_t cudaMemsetAsync(void* address, int value, size_t size, void* stream) {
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
