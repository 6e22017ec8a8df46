#include "worker/dead_context.hpp"

#include <dlfcn.h>

#include <algorithm>
#include <array>

namespace ddl::worker {
namespace {

struct StickyError {
    int code;
    std::string_view text;  // all or part of the message that cudaGetErrorString returns for this code
};

// These are the CUDA errors after which, according to CUDA's driver_types.h, the process must be restarted, plus the
// uncorrectable ECC and NVLink errors.
constexpr auto kStickyErrors = std::to_array<StickyError>({
    {214, "uncorrectable ECC error encountered"},
    {220, "uncorrectable NVLink error detected"},
    {226, "Invalid access of peer GPU memory"},
    {700, "an illegal memory access was encountered"},
    {702, "the launch timed out and was terminated"},
    {710, "device-side assert triggered"},
    {714, "hardware stack error"},
    {715, "an illegal instruction was encountered"},
    {716, "misaligned address"},
    {717, "operation not supported on global/shared address space"},
    {718, "invalid program counter"},
    {719, "unspecified launch failure"},
    {721, "tensor memory not completely freed"},
    {810, "the MPS client has been terminated"},
    {911, "in external entity outside of CUDA"},
});

// Returns the CUDA result of querying the device's default stream, or 0 if the process has no context on the device.
template <class Call>
int query_device(const Call& call, int device) {
    unsigned flags = 0;
    int active = 0;
    void* context = nullptr;
    int result = call("cuDevicePrimaryCtxGetState", device, &flags, &active);
    if (result != 0 || active == 0 || (result = call("cuDevicePrimaryCtxRetain", &context, device)) != 0) {
        return result;
    }
    if (result = call("cuCtxPushCurrent_v2", context); result == 0) {
        result = call("cuStreamQuery", static_cast<void*>(nullptr));
        call("cuCtxPopCurrent_v2", &context);
    }
    call("cuDevicePrimaryCtxRelease_v2", device);
    return result;
}

}  // namespace

// Querying the devices covers only their primary contexts. A program may use a context of its own, so the message
// `error` is also searched for the text of a sticky error.
bool has_dead_cuda_context(std::string_view error) {
    void* const driver = ::dlopen("libcuda.so.1", RTLD_LAZY | RTLD_NOLOAD);
    const auto call = [driver]<class... Arguments>(const char* name, Arguments... arguments) {
        void* const function = driver != nullptr ? ::dlsym(driver, name) : nullptr;
        return function != nullptr ? reinterpret_cast<int (*)(Arguments...)>(function)(arguments...) : -1;
    };
    int devices = 0;
    call("cuDeviceGetCount", &devices);  // fails and leaves the count at 0 if the program has not called cuInit
    for (int device = 0; device < devices; ++device) {
        if (std::ranges::count(kStickyErrors, query_device(call, device), &StickyError::code) > 0) {
            return true;
        }
    }
    return std::ranges::any_of(kStickyErrors, [error](const StickyError& sticky) {
        return error.find(sticky.text) != std::string_view::npos;
    });
}

}  // namespace ddl::worker
