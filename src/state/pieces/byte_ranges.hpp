// Encodes the request with which one rank asks another for byte ranges of a snapshot part's file, and reads such ranges
// from the file.
//
// A request holds the number of ranges, and then the offset and size of each. The answer is the bytes of the ranges, in
// order. The answer ends early if a range is not in the file.
#pragma once

#include <cstdint>
#include <functional>
#include <optional>
#include <span>
#include <string>
#include <string_view>
#include <vector>

#include "base/result.hpp"

namespace ddl::state {

// The maximum size of one range. It is small enough for a range to stay in the CPU cache.
inline constexpr std::uint64_t kMaxRangeBytes = std::uint64_t{256} << 10U;
inline constexpr std::size_t kMaxRangesPerRequest = 4096;

struct ByteRange {
    // An offset with this value selects the last `size` bytes of the file.
    static constexpr std::uint64_t kAtEnd = UINT64_MAX;

    std::uint64_t offset = 0;
    std::uint64_t size = 0;
};

// A callback that receives the bytes of each range in turn. If it returns an error, the reading stops.
using RangeConsumer = std::function<Result<void>(std::string_view bytes)>;

[[nodiscard]] std::string encode_range_request(std::span<const ByteRange> ranges);
// Returns how many more bytes a request has, given its first 64-bit word. This function and decode_range_request()
// return nullopt for a request that exceeds the limits above.
[[nodiscard]] std::optional<std::size_t> range_request_bytes(std::string_view first_word);
[[nodiscard]] std::optional<std::vector<ByteRange>> decode_range_request(std::string_view request);

// Reads each range from `file` with blocking calls, and passes it to `consume`. It does not use mmap, because the
// file's owner may truncate the file at any time, which would raise SIGBUS.
[[nodiscard]] Result<void> read_file_ranges(int file, std::span<const ByteRange> ranges, const RangeConsumer& consume);

}  // namespace ddl::state
