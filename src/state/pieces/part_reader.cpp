#include "state/pieces/part_reader.hpp"

#include <fcntl.h>

#include <algorithm>
#include <cerrno>
#include <system_error>

#include "base/concat.hpp"
#include "os/fd.hpp"
#include "wire/words.hpp"

namespace ddl::state {
namespace {

// Returns the file ranges to read for `stretches`, which must be sorted. The ranges consist of whole blocks, because
// only a whole block can be verified against its checksum.
std::vector<ByteRange> blocks_under(const std::vector<PartStretch>& stretches, std::uint64_t part_bytes) {
    std::vector<ByteRange> ranges;
    std::uint64_t next = 0;  // the position of the first block that is not yet in `ranges`
    for (const PartStretch& stretch : stretches) {
        next = std::max(next, stretch.position - stretch.position % kPartBlockBytes);
        for (; next < stretch.position + stretch.size; next += kPartBlockBytes) {
            const std::uint64_t offset = kCheckpointHeaderBytes + next;
            if (ranges.empty() || ranges.back().offset + ranges.back().size != offset ||
                ranges.back().size + kPartBlockBytes > kMaxRangeBytes) {
                ranges.push_back({offset, 0});
            }
            ranges.back().size += std::min(kPartBlockBytes, part_bytes - next);
        }
    }
    return ranges;
}

Result<void> verify_blocks(std::uint64_t position, std::string_view bytes, std::string_view checksums) {
    for (std::uint64_t done = 0; done < bytes.size(); done += kPartBlockBytes) {
        const std::uint64_t block = (position + done) / kPartBlockBytes;
        if (checksum_of(bytes.substr(done, kPartBlockBytes)) != wire::word_at(checksums, block)) {
            return fail(concat({"its block ", std::to_string(block), " is damaged"}));
        }
    }
    return {};
}

}  // namespace

PartCopy copy_in_file(const std::string& path) {
    const auto read = [path](std::span<const ByteRange> ranges, const RangeConsumer& consume) -> Result<void> {
        const os::Fd file(::open(path.c_str(), O_RDONLY | O_NONBLOCK | O_CLOEXEC));
        if (!file) {
            return fail(std::generic_category().message(errno));
        }
        return read_file_ranges(file.get(), ranges, consume);
    };
    return {path, read};
}

Result<void> PartReader::try_copies(const std::function<Result<void>(const PartCopy&)>& attempt) {
    Error all;
    std::string damage;
    for (std::size_t tried = 0; tried < copies_.size(); ++tried) {
        const Result<void> result = attempt(copies_.front());
        if (result) {
            if (!damage.empty() && warn_) {
                warn_(damage + "; another copy is used");
                warn_ = nullptr;
            }
            return {};
        }
        const std::string line = concat({copies_.front().place, ": ", result.error().message});
        all.message += concat({tried == 0 ? "" : "; ", line});
        all.is_missing = all.is_missing || result.error().is_missing;
        damage = result.error().is_missing ? damage : line;
        std::rotate(copies_.begin(), copies_.begin() + 1, copies_.end());
    }
    return unexpected(all);
}

// Reads the ranges in order, and switches to another copy of the part when one fails. A failed copy is tried again once
// another copy has made progress, so the read succeeds as long as each range is intact in some copy.
Result<void> PartReader::read_ranges(std::span<const ByteRange> ranges, const IndexedConsumer& consume) {
    std::size_t done = 0;
    const RangeConsumer consume_next = [&done, &consume](std::string_view bytes) {
        Result<void> consumed = consume(done, bytes);
        done += consumed ? 1 : 0;
        return consumed;
    };
    while (done < ranges.size()) {
        const std::size_t before = done;
        Result<void> result = try_copies([&done, ranges, &consume_next](const PartCopy& copy) {
            return copy.read(ranges.subspan(done, std::min(ranges.size() - done, kMaxRangesPerRequest)), consume_next);
        });
        if (!result && done == before) {
            return result;
        }
    }
    return {};
}

Result<void> PartReader::read_trailer() {
    if (trailer_) {
        return {};
    }
    const ByteRange end{ByteRange::kAtEnd, kPiecesTrailerBytes};
    return read_ranges({&end, 1}, [this](std::size_t /*index*/, std::string_view bytes) {
        trailer_ = decode_trailer(name_, bytes);
        return trailer_ ? Result<void>() : fail("its end is damaged, or it is another part or of a newer format");
    });
}

Result<std::string> PartReader::read_section(const PartSection& section) {
    std::string whole;
    const RangeConsumer append = [&whole](std::string_view bytes) {
        whole += bytes;
        return Result<void>();
    };
    const Result<void> result = try_copies([&section, &whole, &append](const PartCopy& copy) {
        for (whole.clear(); whole.size() < section.size;) {
            const ByteRange range{kCheckpointHeaderBytes + section.position + whole.size(),
                                  std::min(section.size - whole.size(), kMaxRangeBytes)};
            if (Result<void> got = copy.read({&range, 1}, append); !got) {
                return got;
            }
        }
        return checksum_of(whole) == section.checksum ? Result<void>() : fail("its table or its checksums are damaged");
    });
    return result ? Result<std::string>(std::move(whole)) : unexpected(result.error());
}

Result<PieceTable> PartReader::read_table() {
    if (const Result<void> known = read_trailer(); !known) {
        return unexpected(known.error());
    }
    const Result<std::string> encoded = read_section(trailer_->index.table);
    if (!encoded) {
        return unexpected(encoded.error());
    }
    std::optional<PieceTable> table = PieceTable::decode(*encoded, trailer_->bytes);
    return table ? Result<PieceTable>(std::move(*table)) : fail(copies_.front().place + ": its table is not valid");
}

Result<void> PartReader::read(std::vector<PartStretch> stretches, const Fill& fill) {
    if (Result<void> known = read_trailer(); !known) {
        return known;
    }
    if (block_checksums_.empty()) {
        Result<std::string> checksums = read_section(trailer_->index.block_checksums);
        if (!checksums) {
            return unexpected(checksums.error());
        }
        block_checksums_ = std::move(*checksums);
    }
    if (!std::ranges::is_sorted(stretches, {}, &PartStretch::position)) {
        std::ranges::sort(stretches, {}, &PartStretch::position);
    }
    const std::vector<ByteRange> ranges = blocks_under(stretches, trailer_->bytes);
    std::span<const PartStretch> unfinished = stretches;
    return read_ranges(ranges, [this, &ranges, &unfinished, &fill](std::size_t index, std::string_view bytes) {
        const std::uint64_t start = ranges[index].offset - kCheckpointHeaderBytes;
        const std::uint64_t end = start + bytes.size();
        if (Result<void> intact = verify_blocks(start, bytes, block_checksums_); !intact) {
            return intact;
        }
        for (auto stretch = unfinished.begin(); stretch != unfinished.end() && stretch->position < end; ++stretch) {
            const std::uint64_t first = std::max(start, stretch->position);
            if (const std::uint64_t last = stretch->position + stretch->size; first < last) {
                fill(stretch->target + (first - stretch->position), bytes.substr(first - start, last - first));
            }
        }
        while (!unfinished.empty() && unfinished.front().position + unfinished.front().size <= end) {
            unfinished = unfinished.subspan(1);
        }
        return Result<void>();
    });
}

}  // namespace ddl::state
