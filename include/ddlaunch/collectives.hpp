// Broadcast, all-gather, all-reduce and barrier of small values in host memory, over the job's store.
//
//   ddlaunch::broadcast(seed, 0);
//   const std::vector<std::string> hosts = ddlaunch::all_gather(host);
//   loss = ddlaunch::all_reduce(loss, ddlaunch::Reduction::kSum);
//
// collectives.h describes the rules, the default timeout and the size limit. Where a C function there returns an error
// status, the call here throws StoreError with the corresponding code. The calls may also throw EnvironmentError, as
// World::from_environment() does. A value is a plain value, or a vector, array, string or span of plain values.
#pragma once

#include <string>
#include <type_traits>
#include <vector>

#include <ddlaunch/detail/collective_call.hpp>
#include <ddlaunch/detail/parts.hpp>
#include <ddlaunch/worker.hpp>

namespace ddlaunch {

enum class Reduction { kSum = DDL_SUM, kProduct = DDL_PRODUCT, kMin = DDL_MIN, kMax = DDL_MAX };

inline void barrier(Store::Timeout timeout = Store::kDefault) {
    detail::run_collective({}, {}, timeout);
}

// Copies `value` from rank `root` to all other ranks. A vector or string is resized to its size on `root`.
template <class Value>
void broadcast(Value& value, int root, Store::Timeout timeout = Store::kDefault) {
    using detail::CollectiveKind;
    const std::string_view bytes = detail::bytes_of_part(value);
    const auto call =
        detail::kIsResizable<Value>
            ? detail::CollectiveCall{CollectiveKind::kBroadcastAnySize, sizeof(detail::ElementOf<Value>), root}
            : detail::CollectiveCall{CollectiveKind::kBroadcast, bytes.size(), root};
    detail::assign_part(value, detail::run_collective(call, bytes, timeout).front());
}

// Returns the values of all ranks, in rank order. Vectors and strings may differ in size between the ranks.
template <class Value>
[[nodiscard]] std::vector<Value> all_gather(const Value& own, Store::Timeout timeout = Store::kDefault) {
    using detail::CollectiveKind;
    static_assert(detail::kOwnsItsValues<Value>, "all_gather returns copies: pass a vector, std::array or string");
    const std::string_view bytes = detail::bytes_of_part(own);
    const auto call = detail::kIsResizable<Value>
                          ? detail::CollectiveCall{CollectiveKind::kAllGatherAnySize, sizeof(detail::ElementOf<Value>)}
                          : detail::CollectiveCall{CollectiveKind::kAllGather, bytes.size()};
    std::vector<Value> all;
    Value value = own;
    for (const std::string& received : detail::run_collective(call, bytes, timeout)) {
        detail::assign_part(value, received);
        all.push_back(value);
    }
    return all;
}

// Returns the reduction of `value` over all ranks. `value` is a number, or a vector or std::array of numbers. The
// result is bitwise identical on every rank.
template <class Value>
[[nodiscard]] Value all_reduce(Value value, Reduction reduction, Store::Timeout timeout = Store::kDefault) {
    static_assert(detail::kOwnsItsValues<Value>, "all_reduce returns a copy: pass a number, vector or std::array");
    const std::string_view bytes = detail::bytes_of_part(value);
    const detail::CollectiveCall call{detail::CollectiveKind::kAllReduce, bytes.size(), 0,
                                      detail::type_of<detail::ElementOf<Value>>(), static_cast<int>(reduction)};
    detail::assign_part(value, detail::run_collective(call, bytes, timeout).front());
    return value;
}

}  // namespace ddlaunch
