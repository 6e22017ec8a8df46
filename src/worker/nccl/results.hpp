// Defines the result codes of NCCL and CUDA that the library distinguishes, and turns such codes into errors.
//
// The library includes neither nccl.h nor CUDA's headers. It can repeat the numbers, because they are part of the ABI.
#pragma once

#include <string>

#include "ddlaunch/detail/nccl_calls.h"
#include "ddlaunch/detail/nccl_error.hpp"

namespace ddl::worker::nccl {

using ddlaunch::nccl::Errc;
using ddlaunch::nccl::Error;

constexpr int kSuccess = 0;
constexpr int kSystemError = 2;
constexpr int kInvalidArgument = 4;
constexpr int kInvalidUsage = 5;
constexpr int kInProgress = 7;
constexpr int kCudaNotReady = 600;

inline int library_version(const ddl_nccl_calls& calls) {
    int version = 0;
    return calls.version(&version) == kSuccess ? version : 0;
}

inline Error nccl_error(const ddl_nccl_calls& calls, int result, const std::string& what) {
    const char* detail = calls.last_error();
    const bool detailed = detail != nullptr && *detail != '\0';
    return {Errc::kNccl, what + ": " + calls.error_text(result) + (detailed ? std::string(": ") + detail : "")};
}

inline void check_cuda(const ddl_nccl_calls& calls, int result, const std::string& what) {
    if (result != kSuccess) {
        throw Error(Errc::kCuda, what + ": " + calls.cuda_error_text(result));
    }
}

}  // namespace ddl::worker::nccl
