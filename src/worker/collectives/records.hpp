// What the ranks of a collective put into the store, and how their requests become one result.
//
// Pure. CollectiveChannel carries the records. One rank combines the requests in rank order, so all get the same bits.
#pragma once

#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "base/result.hpp"
#include "ddlaunch/detail/collective_call.hpp"

namespace ddl::worker {

using ddlaunch::detail::CollectiveCall;
using ddlaunch::detail::CollectiveKind;

// The values for every rank, or the error for every rank.
using CollectiveResult = Result<std::vector<std::string>>;

[[nodiscard]] std::size_t size_of_type(std::int64_t type);       // 0: it is no ddl_type
[[nodiscard]] std::string describe(const CollectiveCall& call);  // "all_reduce(sum of 2 float)"

// Error: the arguments are wrong or over the limit, whatever the other ranks do. Only a broadcast's root sends data.
[[nodiscard]] Result<std::string> encode_request(const CollectiveCall& call, std::string_view data, int rank,
                                                 int world_size);
// The requests are in rank order. Error: they disagree, or one is damaged.
[[nodiscard]] CollectiveResult combine_requests(const std::vector<std::string>& requests);

// `may_pack`: values of one size go without a size each, which release 0.2.0 cannot read.
[[nodiscard]] std::string encode_result(const CollectiveResult& result, bool may_pack = false);
// Ignores what follows the record. Error also if the values do not fit the call, so they are safe to copy.
[[nodiscard]] CollectiveResult decode_result(std::string_view bytes, const CollectiveCall& call, int world_size);

}  // namespace ddl::worker
