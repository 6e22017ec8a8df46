// Declares run_collective(), which implements collectives.hpp and collectives.h. Programs use those two headers.
//
// A CollectiveCall describes one call, so that the ranks can verify that they all make the same call.
#pragma once

#include <ddlaunch/collectives.h>

#include <cstdint>
#include <string>
#include <string_view>
#include <type_traits>
#include <vector>

#include <ddlaunch/export.hpp>
#include <ddlaunch/store.hpp>

namespace ddlaunch::detail {

enum class CollectiveKind : std::uint64_t {
    kBarrier,
    kBroadcast,
    kAllGather,
    kAllReduce,
    kBroadcastAnySize,
    kAllGatherAnySize,
};

struct CollectiveCall {
    CollectiveKind kind = CollectiveKind::kBarrier;
    std::uint64_t size = 0;  // one rank's data in bytes; for the ...AnySize kinds, the bytes of one element
    std::int64_t root = 0;
    std::int64_t type = 0;       // a ddl_type
    std::int64_t reduction = 0;  // a ddl_reduction
};

// Runs the collective with this rank's `data`. Returns one byte string per rank for an all-gather, none for a barrier,
// and a single one for the other kinds.
DDLAUNCH_API DDLAUNCH_VECTORS std::vector<std::string> run_collective(const CollectiveCall& call, std::string_view data,
                                                                      Store::Timeout timeout);

template <class Number>
constexpr std::int64_t type_of() {
    static_assert(std::is_arithmetic_v<Number> && !std::is_same_v<Number, bool> && sizeof(Number) <= 8,
                  "all_reduce takes integers, float and double, or a vector or array of them; pass a flag as int");
    if constexpr (std::is_floating_point_v<Number>) {
        return std::is_same_v<Number, float> ? DDL_FLOAT : DDL_DOUBLE;
    } else {
        return (std::is_signed_v<Number> ? DDL_INT8 : DDL_UINT8) + __builtin_ctz(sizeof(Number));
    }
}

}  // namespace ddlaunch::detail
