// Encodes the requests and results that the ranks of a collective put into the store, and combines the requests into
// one result. These functions do no I/O; CollectiveChannel stores and reads the records.
//
// A single rank combines the requests in rank order, so all ranks get a bit-identical result.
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

// The outcome of a collective, which is the same on every rank: either its values or an error.
using CollectiveResult = Result<std::vector<std::string>>;

// Returns the size in bytes of one element of `type`, or 0 if `type` is not a valid ddl_type.
[[nodiscard]] std::size_t size_of_type(std::int64_t type);
// Returns a description of the call for error messages, such as "all_reduce(sum of 2 float)".
[[nodiscard]] std::string describe(const CollectiveCall& call);

// Encodes one rank's request. Fails if the arguments are invalid or the data exceeds the size limit, whatever the other
// ranks do. In a broadcast, only the root's request contains data.
[[nodiscard]] Result<std::string> encode_request(const CollectiveCall& call, std::string_view data, int rank,
                                                 int world_size);
// Computes the result from the requests, which are in rank order. Fails if they disagree, or if one is damaged.
[[nodiscard]] CollectiveResult combine_requests(const std::vector<std::string>& requests);

// Encodes a result. If all values have the same size, that size is written only once.
[[nodiscard]] std::string encode_result(const CollectiveResult& result);
// Decodes a result, and ignores any bytes after it. Also fails if the number or sizes of the values do not match
// `call`, so the caller may copy them into its buffer without a further check.
[[nodiscard]] CollectiveResult decode_result(std::string_view bytes, const CollectiveCall& call, int world_size);

}  // namespace ddl::worker
