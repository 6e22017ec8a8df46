#include "worker/nccl/loaded_nccl.hpp"

#include <dlfcn.h>

#include <atomic>
#include <cstdint>
#include <string>

#include "worker/nccl/results.hpp"

namespace ddl::worker::nccl {
namespace {

constexpr int kOldestVersion = 21800;
constexpr int kSymbolNotFound = 500;  // CUDA_ERROR_NOT_FOUND
constexpr int kUuidBytes = 16;

std::atomic<void*> nccl_library{nullptr};
std::atomic<void*> cuda_driver{nullptr};

template <class... Arguments>
int call_driver(const char* name, Arguments... arguments) {
    const auto function = reinterpret_cast<int (*)(Arguments...)>(::dlsym(cuda_driver, name));
    return function != nullptr ? function(arguments...) : kSymbolNotFound;
}

}  // namespace

void use_library(void* library) {
    const auto get_version =
        reinterpret_cast<int (*)(int*)>(library != nullptr ? ::dlsym(library, "ncclGetVersion") : nullptr);
    if (get_version == nullptr) {
        throw Error(Errc::kInvalid, "ddl_nccl_use_library: this is no handle of libnccl; has dlopen failed?");
    }
    if (int version = 0; get_version(&version) != kSuccess || version < kOldestVersion) {
        throw Error(Errc::kUnsupported,
                    "ddl_nccl_use_library: needs NCCL 2.18 or newer, not " + std::to_string(version));
    }
    void* const driver = ::dlopen("libcuda.so.1", RTLD_LAZY);
    if (driver == nullptr) {
        throw Error(Errc::kCuda, std::string("ddl_nccl_use_library: no CUDA driver: ") + ::dlerror());
    }
    cuda_driver = driver;
    nccl_library = library;
}

}  // namespace ddl::worker::nccl

extern "C" {

ddl_function ddl_loaded_nccl_function(const char* name) {
    void* const library = ddl::worker::nccl::nccl_library;
    return reinterpret_cast<ddl_function>(library != nullptr ? ::dlsym(library, name) : nullptr);
}

int ddl_driver_device_count(int* count) {
    const int result = ddl::worker::nccl::call_driver("cuInit", 0U);
    return result != 0 ? result : ddl::worker::nccl::call_driver("cuDeviceGetCount", count);
}

int ddl_driver_get_device(int* device) {
    if (ddl::worker::nccl::call_driver("cuCtxGetDevice", device) != 0) {
        *device = -1;  // the thread has no context yet
    }
    return 0;
}

// Makes the device's primary context current. Like the CUDA runtime, this keeps one reference to each such context.
int ddl_driver_set_device(int device) {
    using ddl::worker::nccl::call_driver;
    static std::atomic<std::uint64_t> retained{0};
    void* context = nullptr;
    if (const int result = call_driver("cuDevicePrimaryCtxRetain", &context, device); result != 0) {
        return result;
    }
    if (const std::uint64_t bit = device < 64 ? std::uint64_t{1} << device : 0; (retained.fetch_or(bit) & bit) != 0) {
        call_driver("cuDevicePrimaryCtxRelease_v2", device);
    }
    return call_driver("cuCtxSetCurrent", context);
}

int ddl_driver_identify_device(int device, char* identity, int size) {
    namespace own = ddl::worker::nccl;
    const int result = own::call_driver("cuDeviceGetUuid", identity, device);
    return result != 0
               ? result
               : own::call_driver("cuDeviceGetPCIBusId", identity + own::kUuidBytes, size - own::kUuidBytes, device);
}

int ddl_driver_query_stream(void* stream) {
    return ddl::worker::nccl::call_driver("cuStreamQuery", stream);
}

const char* ddl_driver_cuda_error_text(int result) {
    const char* text = nullptr;
    return ddl::worker::nccl::call_driver("cuGetErrorString", result, &text) == 0 ? text : "unknown CUDA error";
}

}  // extern "C"
