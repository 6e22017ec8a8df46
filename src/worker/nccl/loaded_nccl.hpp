// Supports programs that open NCCL with dlopen and may link no CUDA runtime (DDL_NCCL_DLOPEN in nccl.h).
//
// This code calls CUDA through the driver API. Every CUDA runtime, static or shared, uses the driver's current context,
// so the program's own calls see the device that is selected here. Any thread may call these functions.
#pragma once

#include "worker/process_wide.hpp"

namespace ddl::worker::nccl {

// Makes later calls use the NCCL whose dlopen handle is `library`. Throws Error with kInvalid if that is not libnccl,
// with kUnsupported if it is older than 2.18, or with kCuda if there is no CUDA driver.
DDL_PROCESS_WIDE void use_library(void* library);

}  // namespace ddl::worker::nccl
