#include "driver.hpp"

#include <cuda.h>
#include <fcntl.h>
#include <sys/mman.h>
#include <unistd.h>

#include <cstring>
#include <map>
#include <string_view>

#include "contexts.hpp"
#include "devices.hpp"
#include "kernels.hpp"
#include "memory.hpp"

namespace simulated_gpu {
namespace {

CUresult result_of(bool succeeded) {
    return succeeded ? CUDA_SUCCESS : CUDA_ERROR_INVALID_VALUE;
}

// For the calls that PyTorch insists on finding before it uses any.
CUresult refuse() {
    return CUDA_ERROR_NOT_SUPPORTED;
}

CUresult get_error_text(int error, const char** text) {
    *text = error_text(error);
    return CUDA_SUCCESS;
}

CUresult get_attribute(int* value, int which) {
    *value = device_attribute(which);
    return CUDA_SUCCESS;
}

CUresult get_uuid(Uuid* uuid, int device) {
    *uuid = uuid_of(visible_gpus().at(device));
    return CUDA_SUCCESS;
}

// NCCL passes its arguments as one buffer: extra = {CU_LAUNCH_PARAM_BUFFER_POINTER, buffer, ...}.
CUresult launch_on(void* stream, void** extra) {
    if (extra != nullptr) {
        launch_nccl_kernel(stream_of(stream), *static_cast<void**>(extra[1]));
    }
    return CUDA_SUCCESS;
}

CUresult launch_kernel(void* /*function*/, int /*grid_x*/, int /*grid_y*/, int /*grid_z*/, int /*block_x*/,
                       int /*block_y*/, int /*block_z*/, int /*shared_bytes*/, void* stream, void** /*arguments*/,
                       void** extra) {
    return launch_on(stream, extra);
}

CUresult launch_configured(const CUlaunchConfig* config, void* /*function*/, void** /*arguments*/, void** extra) {
    return launch_on(config->hStream, extra);
}

CUresult get_granularity(size_t* bytes) {
    *bytes = kGranularityBytes;
    return CUDA_SUCCESS;
}

CUresult adopt(SharedMemory** handle, int descriptor, int device) {
    *handle = descriptor >= 0 ? new SharedMemory(descriptor, device) : nullptr;
    return result_of(descriptor >= 0);
}

CUresult create_memory(SharedMemory** handle, size_t size, const CUmemAllocationProp* properties) {
    if (size == 0 || size % kGranularityBytes != 0) {
        return CUDA_ERROR_INVALID_VALUE;
    }
    const CUmemLocation& location = properties->location;
    const int device = location.type == CU_MEM_LOCATION_TYPE_DEVICE ? location.id : current_device();
    const int descriptor = memfd_create("simulated_gpu", MFD_CLOEXEC);
    return result_of(adopt(handle, descriptor, device) == CUDA_SUCCESS &&
                     ftruncate(descriptor, static_cast<off_t>(size)) == 0);
}

CUresult import_memory(SharedMemory** handle, intptr_t descriptor) {
    return adopt(handle, fcntl(static_cast<int>(descriptor), F_DUPFD_CLOEXEC, 0), current_device());
}

CUresult export_memory(int* descriptor, const SharedMemory* handle) {
    *descriptor = fcntl(handle->descriptor(), F_DUPFD_CLOEXEC, 0);
    return result_of(*descriptor >= 0);
}

CUresult retain_memory(SharedMemory** handle, const void* address) {
    const auto allocation = allocation_at(address);
    if (!allocation || allocation->shared == nullptr) {
        return CUDA_ERROR_INVALID_VALUE;
    }
    *handle = allocation->shared;
    (*handle)->retain();
    return CUDA_SUCCESS;
}

CUresult release_memory(SharedMemory* handle) {
    handle->release();
    return CUDA_SUCCESS;
}

CUresult get_memory_properties(CUmemAllocationProp* properties) {
    *properties = {};
    properties->type = CU_MEM_ALLOCATION_TYPE_PINNED;
    properties->location.type = CU_MEM_LOCATION_TYPE_DEVICE;
    properties->location.id = current_device();
    properties->requestedHandleTypes = CU_MEM_HANDLE_TYPE_POSIX_FILE_DESCRIPTOR;
    return CUDA_SUCCESS;
}

CUresult reserve(void** address, size_t size) {
    *address = reserve_addresses(size);
    return result_of(*address != nullptr);
}

CUresult free_addresses(void* address, size_t size) {
    return result_of(free_reservation(address, size));
}

CUresult map(void* address, size_t size, size_t offset, SharedMemory* handle) {
    return result_of(offset == 0 && map_shared(address, size, handle));
}

CUresult set_access(void* address, size_t size) {
    return result_of(allow_access(address, size));
}

CUresult unmap(void* address, size_t size) {
    return result_of(unmap_shared(address, size));
}

CUresult get_address_range(char** base, size_t* size, const void* address) {
    const auto allocation = allocation_at(address);
    if (allocation && base != nullptr) {
        *base = allocation->base;
    }
    if (allocation && size != nullptr) {
        *size = allocation->size;
    }
    return result_of(allocation.has_value());
}

CUresult get_pointer_attribute(int* value) {
    *value = 0;
    return CUDA_SUCCESS;
}

template <class Function>
void* address_of(Function* function) {
    return reinterpret_cast<void*>(function);
}

}  // namespace

void* driver_function(const char* name) {
    static const auto* functions = new std::map<std::string_view, void*>{
        {"cuInit", address_of(cuInit)},
        {"cuDriverGetVersion", address_of(cuDriverGetVersion)},
        {"cuGetErrorString", address_of(get_error_text)},
        {"cuGetErrorName", address_of(get_error_text)},
        {"cuDeviceGet", address_of(cuDeviceGet)},
        {"cuDeviceGetAttribute", address_of(get_attribute)},
        {"cuDeviceGetUuid", address_of(get_uuid)},
        {"cuDevicePrimaryCtxGetState", address_of(cuDevicePrimaryCtxGetState)},
        {"cuDevicePrimaryCtxRetain", address_of(cuDevicePrimaryCtxRetain)},
        {"cuCtxGetCurrent", address_of(cuCtxGetCurrent)},
        {"cuCtxSetCurrent", address_of(cuCtxSetCurrent)},
        {"cuCtxGetDevice", address_of(cuCtxGetDevice)},
        {"cuLaunchKernel", address_of(launch_kernel)},
        {"cuLaunchKernelEx", address_of(launch_configured)},
        {"cuMemGetAllocationGranularity", address_of(get_granularity)},
        {"cuMemCreate", address_of(create_memory)},
        {"cuMemImportFromShareableHandle", address_of(import_memory)},
        {"cuMemExportToShareableHandle", address_of(export_memory)},
        {"cuMemRetainAllocationHandle", address_of(retain_memory)},
        {"cuMemRelease", address_of(release_memory)},
        {"cuMemGetAllocationPropertiesFromHandle", address_of(get_memory_properties)},
        {"cuMemAddressReserve", address_of(reserve)},
        {"cuMemAddressFree", address_of(free_addresses)},
        {"cuMemMap", address_of(map)},
        {"cuMemUnmap", address_of(unmap)},
        {"cuMemSetAccess", address_of(set_access)},
        {"cuMemGetAddressRange", address_of(get_address_range)},
        {"cuMemsetD32Async", address_of(refuse)},
        {"cuStreamWriteValue32", address_of(refuse)},
        {"cuPointerGetAttribute", address_of(get_pointer_attribute)},
    };
    const auto found = functions->find(name);
    return found != functions->end() ? found->second : nullptr;
}

const char* error_text(int error) {
    switch (error) {
        case CUDA_SUCCESS:
            return "no error";
        case CUDA_ERROR_INVALID_VALUE:
            return "invalid argument";
        case CUDA_ERROR_NOT_INITIALIZED:
            return "initialization error";
        case CUDA_ERROR_NO_DEVICE:
            return "no CUDA-capable device is detected";
        case CUDA_ERROR_INVALID_DEVICE:
            return "invalid device ordinal";
        case CUDA_ERROR_DEVICE_UNAVAILABLE:
            return "CUDA-capable device(s) is/are busy or unavailable";
        default:
            return "error of the simulated GPU";
    }
}

}  // namespace simulated_gpu

CUresult cuDriverGetVersion(int* version) {
    *version = simulated_gpu::kCudaVersion;
    return CUDA_SUCCESS;
}

// The form of CUDA 11, which the oldest NCCL looks up. cuda.h gives its name to a later form.
#undef cuGetProcAddress
extern "C" CUresult cuGetProcAddress(const char* name, void** function) {
    *function = simulated_gpu::driver_function(name);
    return *function != nullptr ? CUDA_SUCCESS : CUDA_ERROR_NOT_FOUND;
}
