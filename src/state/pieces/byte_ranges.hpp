// Ranges of a part's file: how a rank asks another for them, and how they are read from the file.
//
// A request is the number of ranges, and then the offset and the size of each. The answer is their bytes. It ends early
// if the file lacks one of them.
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

inline constexpr std::uint64_t kMaxRangeBytes = std::uint64_t{256} << 10U;  // so that a range stays in the cache
inline constexpr std::size_t kMaxRangesPerRequest = 4096;

struct ByteRange {
    static constexpr std::uint64_t kAtEnd = UINT64_MAX;  // as the offset: the last bytes of the file

    std::uint64_t offset = 0;
    std::uint64_t size = 0;
};

// Gets the bytes of each range in turn. Its error ends the reading.
using RangeConsumer = std::function<Result<void>(std::string_view bytes)>;

[[nodiscard]] std::string encode_range_request(std::span<const ByteRange> ranges);
// Returns how many bytes follow the first word of a request. Both return nullopt for a request beyond the limits.
[[nodiscard]] std::optional<std::size_t> range_request_bytes(std::string_view first_word);
[[nodiscard]] std::optional<std::vector<ByteRange>> decode_range_request(std::string_view request);

// Blocks. The file is not mapped, because its owner may empty it at any time.
[[nodiscard]] Result<void> read_file_ranges(int file, std::span<const ByteRange> ranges, const RangeConsumer& consume);

}  // namespace ddl::state
