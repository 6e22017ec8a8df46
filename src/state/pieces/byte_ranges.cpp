#include "state/pieces/byte_ranges.hpp"

#include <sys/stat.h>
#include <unistd.h>

#include <algorithm>
#include <cerrno>
#include <system_error>

#include "wire/word_codec.hpp"

namespace ddl::state {

DDL_FIELDS(ByteRange, offset, size)

std::string encode_range_request(std::span<const ByteRange> ranges) {
    return wire::encode_fields(std::vector(ranges.begin(), ranges.end()));
}

std::optional<std::size_t> range_request_bytes(std::string_view first_word) {
    if (first_word.size() < wire::kWordBytes || wire::word_at(first_word, 0) > kMaxRangesPerRequest) {
        return std::nullopt;
    }
    return wire::word_at(first_word, 0) * 2 * wire::kWordBytes;
}

std::optional<std::vector<ByteRange>> decode_range_request(std::string_view request) {
    auto ranges = range_request_bytes(request) ? wire::decode_fields<std::vector<ByteRange>>(request) : std::nullopt;
    if (ranges && std::ranges::any_of(*ranges, [](const ByteRange& range) { return range.size > kMaxRangeBytes; })) {
        return std::nullopt;
    }
    return ranges;
}

Result<void> read_file_ranges(int file, std::span<const ByteRange> ranges, const RangeConsumer& consume) {
    struct stat facts {};
    if (::fstat(file, &facts) != 0) {
        return fail(std::generic_category().message(errno));
    }
    const auto file_size = static_cast<std::uint64_t>(facts.st_size);
    std::string bytes;
    for (const auto& [offset, size] : ranges) {
        const std::uint64_t start = offset == ByteRange::kAtEnd ? file_size - std::min(size, file_size) : offset;
        bytes.resize(size);
        for (std::size_t done = 0; done < size;) {
            const ssize_t count = ::pread(file, &bytes[done], size - done, static_cast<off_t>(start + done));
            if (count == 0 || (count < 0 && errno != EINTR)) {
                return fail(count == 0 ? "it is cut short" : std::generic_category().message(errno));
            }
            done += static_cast<std::size_t>(std::max<ssize_t>(count, 0));
        }
        if (Result<void> consumed = consume(bytes); !consumed) {
            return consumed;
        }
    }
    return {};
}

}  // namespace ddl::state
