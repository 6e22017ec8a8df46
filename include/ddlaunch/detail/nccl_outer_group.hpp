// Puts a time limit on an ncclGroupStart/ncclGroupEnd pair that the program places around Communicator::call(), for
// example to group calls on two communicators.
//
// Inside a group NCCL only queues the work, and ncclGroupEnd is the call that blocks. This header therefore defines
// inline wrappers of both functions, which notify the ddlaunch library. A group that contains no Communicator::call()
// behaves as it would without the wrappers.
//
// gnu_inline emits no symbol, so the functions' addresses, and calls in other source files, still refer to NCCL's own.
#pragma once

#include <ddlaunch/detail/nccl_binding.h>

#include <ddlaunch/detail/nccl_library.hpp>

namespace ddlaunch::nccl::detail {

using GroupFunction = ncclResult_t (*)();

inline int call_group_function(const void* function) {
    return static_cast<int>((*static_cast<const GroupFunction*>(function))());
}

}  // namespace ddlaunch::nccl::detail

extern "C" {

extern inline __attribute__((always_inline, gnu_inline)) ncclResult_t ncclGroupStart() {
    const ddlaunch::nccl::detail::GroupFunction real = DDL_NCCL_FUNCTION(ncclGroupStart);
    return static_cast<ncclResult_t>(
        ddlaunch::nccl::detail::start_group(ddlaunch::nccl::detail::call_group_function, &real));
}

extern inline __attribute__((always_inline, gnu_inline)) ncclResult_t ncclGroupEnd() {
    const ddlaunch::nccl::detail::GroupFunction real = DDL_NCCL_FUNCTION(ncclGroupEnd);
    return static_cast<ncclResult_t>(
        ddlaunch::nccl::detail::end_group(ddlaunch::nccl::detail::call_group_function, &real));
}

}  // extern "C"
