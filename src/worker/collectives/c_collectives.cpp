// Implements the C interface collectives.h. Each function calls run_collective(), and turns exceptions into statuses.
#include "ddlaunch/collectives.h"
#include "worker/c_calls.hpp"
#include "worker/collectives/records.hpp"
#include "worker/host_memory.hpp"

namespace ddl::worker {
namespace {

std::string joined_result(const CollectiveCall& call, const void* in, std::size_t size, std::int64_t timeout_ms) {
    if (size > 0) {
        c::need(in, "the input");
    }
    std::string joined;
    for (const std::string& value :
         ddlaunch::detail::run_collective(call, {static_cast<const char*>(in), size}, c::limit(timeout_ms))) {
        joined += value;
    }
    return joined;
}

ddl_status run_into_buffer(const CollectiveCall& call, const void* in, void* out, std::int64_t timeout_ms) {
    return c::with_message(nullptr, 0, [&] {
        if (call.size > 0) {
            c::need(out, "the output");
            if (!is_host_memory(out)) {
                throw ddlaunch::StoreError(ddlaunch::StoreErrc::kInvalid,
                                           describe(call) + ": the output is not host memory");
            }
        }
        const std::string result = joined_result(call, in, call.size, timeout_ms);
        result.copy(static_cast<char*>(out), result.size());
    });
}

ddl_status run_into_bytes(const CollectiveCall& call, const void* in, std::size_t size, ddl_bytes* result,
                          std::int64_t timeout_ms) {
    return c::with_message(nullptr, 0, [&] {
        c::need(result, "result");
        *result = {};
        c::give(joined_result(call, in, size, timeout_ms), result);
    });
}

}  // namespace
}  // namespace ddl::worker

using ddl::worker::CollectiveKind;

extern "C" {

ddl_status ddl_barrier(int64_t timeout_ms) {
    return ddl::worker::run_into_buffer({}, nullptr, nullptr, timeout_ms);
}

ddl_status ddl_broadcast(void* data, size_t size, int root, int64_t timeout_ms) {
    return ddl::worker::run_into_buffer({CollectiveKind::kBroadcast, size, root}, data, data, timeout_ms);
}

ddl_status ddl_all_gather(const void* own, void* all, size_t size, int64_t timeout_ms) {
    return ddl::worker::run_into_buffer({CollectiveKind::kAllGather, size}, own, all, timeout_ms);
}

ddl_status ddl_all_reduce(const void* in, void* out, size_t count, ddl_type type, ddl_reduction reduction,
                          int64_t timeout_ms) {
    // Clamp the count so that the multiplication cannot overflow. A clamped count is still rejected as too large.
    const size_t size = std::min<size_t>(count, PTRDIFF_MAX / sizeof(double)) * ddl::worker::size_of_type(type);
    return ddl::worker::run_into_buffer({CollectiveKind::kAllReduce, size, 0, type, reduction}, in, out, timeout_ms);
}

ddl_status ddl_broadcast_bytes(const void* data, size_t size, int root, ddl_bytes* result, int64_t timeout_ms) {
    return ddl::worker::run_into_bytes({CollectiveKind::kBroadcastAnySize, 1, root}, data, size, result, timeout_ms);
}

ddl_status ddl_all_gather_bytes(const void* own, size_t size, ddl_bytes* result, int64_t timeout_ms) {
    return ddl::worker::run_into_bytes({CollectiveKind::kAllGatherAnySize, 1}, own, size, result, timeout_ms);
}

}  // extern "C"
