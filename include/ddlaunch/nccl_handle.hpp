// The errors of ddlaunch::nccl, and check_cuda().
//
// Programs get them from <ddlaunch/nccl.hpp>. Needs nccl.h (2.18 or newer) and the CUDA runtime.
#pragma once

#include <ddlaunch/detail/nccl_binding.h>

#include <string>

#include <ddlaunch/detail/nccl_error.hpp>

namespace ddlaunch::nccl {

// Throws Error kCuda, starting with `what`, unless a call of the CUDA runtime went well.
inline void check_cuda(cudaError_t result, const std::string& what) {
    if (result != cudaSuccess) {
        throw Error(Errc::kCuda, what + ": " + DDL_CUDA_FUNCTION(cuda_error_text)(result));
    }
}

}  // namespace ddlaunch::nccl
