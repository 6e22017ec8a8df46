// The CUDA driver's calls by which ddlaunch's library selects devices in a program that links no runtime.
// The runtime's calls of the same meaning do the work.
#include <cuda.h>
#include <cuda_runtime_api.h>

#include <cstring>

#include "devices.hpp"
#include "driver.hpp"

using namespace simulated_gpu;

CUresult cuDeviceGetCount(int* count) {
    return static_cast<CUresult>(cudaGetDeviceCount(count));
}

CUresult cuDeviceGetPCIBusId(char* text, int size, CUdevice device) {
    return static_cast<CUresult>(cudaDeviceGetPCIBusId(text, size, device));
}

CUresult cuDevicePrimaryCtxRetain(CUcontext* context, CUdevice device) {
    const int before = current_device();
    const auto result = static_cast<CUresult>(cudaSetDevice(device));
    select_device(before);
    *context = reinterpret_cast<CUcontext>(kFirstContext + static_cast<uintptr_t>(device));
    return result;
}

CUresult cuDevicePrimaryCtxRelease(CUdevice /*device*/) {
    return CUDA_SUCCESS;
}

CUresult cuCtxSetCurrent(CUcontext context) {
    select_device(static_cast<int>(reinterpret_cast<uintptr_t>(context) - kFirstContext));
    return CUDA_SUCCESS;
}

CUresult cuCtxGetDevice(CUdevice* device) {
    *device = current_device();
    return (context_mask() >> *device & 1) != 0 ? CUDA_SUCCESS : CUDA_ERROR_INVALID_CONTEXT;
}

CUresult cuStreamQuery(CUstream stream) {
    return static_cast<CUresult>(cudaStreamQuery(stream));
}

CUresult cuGetErrorString(CUresult error, const char** text) {
    *text = error_text(error);
    return CUDA_SUCCESS;
}

// cuda.h gives its name to a later form.
#undef cuDeviceGetUuid
extern "C" CUresult cuDeviceGetUuid(CUuuid* uuid, CUdevice device) {
    std::memcpy(uuid->bytes, uuid_of(visible_gpus().at(static_cast<size_t>(device))).data(), sizeof uuid->bytes);
    return CUDA_SUCCESS;
}
