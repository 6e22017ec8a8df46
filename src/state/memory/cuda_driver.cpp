#include "state/memory/cuda_driver.hpp"

#include <dlfcn.h>
#include <link.h>

#include <algorithm>
#include <array>
#include <cstring>
#include <string>

#include "state/io/io.hpp"

namespace ddl::state {
namespace {

constexpr int kContextAttribute = 1;
constexpr int kMemoryTypeAttribute = 2;
constexpr int kDeviceOrdinalAttribute = 9;
constexpr unsigned kDeviceMemoryType = 2;
// This is CUDA_ERROR_INVALID_CONTEXT. locate() takes it and all lower error codes to mean that CUDA is not in use.
constexpr int kInvalidContext = 201;

// These error codes mean that the program's CUDA context is broken, so they count as a failure of the program. For most
// of them, cuda.h says that the process must be relaunched. The remaining ones are uncorrectable errors of the memory
// (214) and of NVLink (220), and a destroyed context (709).
constexpr std::array kContextErrors{214, 220, 226, 700, 702, 709, 710, 714, 715, 716, 717, 718, 719, 721, 810, 911};

// Looks for libcuda among the loaded libraries. That is cheaper than a failing dlopen(), which searches the disk.
bool is_driver_loaded() {
    return ::dl_iterate_phdr([](dl_phdr_info* object, std::size_t,
                                void*) { return std::strstr(object->dlpi_name, "libcuda.so") != nullptr ? 1 : 0; },
                             nullptr) != 0;
}

template <class Function>
bool find_call(void* library, const char* name, Function& function) {
    function = reinterpret_cast<Function>(::dlsym(library, name));
    return function != nullptr;
}

bool find_calls(CudaDriver& driver) {
    void* const library = ::dlopen("libcuda.so.1", RTLD_LAZY | RTLD_NOLOAD);
    // This function is optional, because only the fallback after a failed asynchronous copy uses it.
    find_call(library, "cuMemcpyDtoH_v2", driver.to_host_blocking);
    find_call(library, "cuDeviceGetName", driver.get_name);
    return find_call(library, "cuPointerGetAttributes", driver.get_attributes) &&
           find_call(library, "cuDeviceGet", driver.get_device) &&
           find_call(library, "cuCtxGetCurrent", driver.get_current_context) &&
           find_call(library, "cuCtxGetDevice", driver.get_current_device) &&
           find_call(library, "cuDevicePrimaryCtxRetain", driver.retain_primary_context) &&
           (find_call(library, "cuDevicePrimaryCtxRelease_v2", driver.release_primary_context) ||
            find_call(library, "cuDevicePrimaryCtxRelease", driver.release_primary_context)) &&
           find_call(library, "cuCtxPushCurrent_v2", driver.push_context) &&
           find_call(library, "cuCtxPopCurrent_v2", driver.pop_context) &&
           find_call(library, "cuCtxSynchronize", driver.synchronize_context) &&
           find_call(library, "cuThreadExchangeStreamCaptureMode", driver.exchange_capture_mode) &&
           find_call(library, "cuStreamCreate", driver.create_stream) &&
           find_call(library, "cuStreamDestroy_v2", driver.destroy_stream) &&
           find_call(library, "cuStreamSynchronize", driver.synchronize_stream) &&
           find_call(library, "cuMemHostRegister_v2", driver.pin) &&
           find_call(library, "cuMemHostUnregister", driver.unpin) &&
           find_call(library, "cuMemcpyDtoHAsync_v2", driver.to_host) &&
           find_call(library, "cuMemcpyHtoD_v2", driver.to_device);
}

}  // namespace

void check_driver(int result, const char* call) {
    if (result == 0) {
        return;
    }
    const std::string error = std::string(call) + " failed with CUDA error " + std::to_string(result);
    if (std::ranges::count(kContextErrors, result) > 0) {
        throw_checkpoint_error(error);
    }
    throw CopyFailed(error);
}

const CudaDriver* CudaDriver::find() {
    if (!is_driver_loaded()) {
        return nullptr;
    }
    static CudaDriver driver;
    static const bool is_whole = find_calls(driver);
    return is_whole ? &driver : nullptr;
}

CudaDriver::Location CudaDriver::locate(const char* address) const {
    Location location;
    unsigned type = 0;
    const std::array<int, 3> attributes{kMemoryTypeAttribute, kContextAttribute, kDeviceOrdinalAttribute};
    std::array<void*, 3> values{&type, static_cast<void*>(&location.context), &location.ordinal};
    const int result =
        get_attributes(attributes.size(), attributes.data(), values.data(), reinterpret_cast<std::uintptr_t>(address));
    check_driver(result > kInvalidContext ? result : 0, "cuPointerGetAttributes");
    location.is_device = type == kDeviceMemoryType;
    return result == 0 ? location : Location();
}

}  // namespace ddl::state
