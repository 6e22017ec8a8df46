#include "state/memory/shared_mapping.hpp"

#include <sys/mman.h>

#include <algorithm>

#include "state/memory/pages.hpp"

namespace ddl::state {
namespace {

// This is MADV_POPULATE_READ, which glibc defines only since version 2.35.
constexpr int kPopulateRead = 22;
constexpr std::uint64_t kMinBytesToPopulate = std::uint64_t{64} << 10U;

std::size_t bytes_to_map(std::uint64_t begin, std::uint64_t end) {
    return SharedMapping::start_of_block(end) + SharedMapping::kBlockBytes - begin;
}

}  // namespace

std::unique_ptr<SharedMapping> SharedMapping::open(int file, std::uint64_t begin, std::uint64_t end, bool populates) {
    char* const start = map_pages(file, begin, bytes_to_map(begin, end), MAP_SHARED | (populates ? MAP_POPULATE : 0));
    if (start == nullptr) {
        return nullptr;
    }
    return std::unique_ptr<SharedMapping>(new SharedMapping(start, begin, end, populates));
}

SharedMapping::SharedMapping(char* start, std::uint64_t begin, std::uint64_t end, bool is_populated)
    : start_(start),
      begin_(begin),
      end_(end),
      mapped_bytes_(bytes_to_map(begin, end)),
      is_populated_(mapped_bytes_ / kBlockBytes, is_populated) {
    ::madvise(start_, mapped_bytes_, MADV_DONTFORK);
    ::madvise(start_, mapped_bytes_, MADV_DONTDUMP);
}

SharedMapping::~SharedMapping() {
    ::munmap(start_, mapped_bytes_);
}

void SharedMapping::set_end(std::uint64_t end) {
    if (end < start_of_block(end_)) {
        loans_.reset();
    }
    const std::size_t bytes = bytes_to_map(begin_, end);
    if (bytes > mapped_bytes_) {
        char* const start = remap_pages(start_, mapped_bytes_, bytes);
        if (start == nullptr) {
            return;
        }
        start_ = start;
        mapped_bytes_ = bytes;
    }
    end_ = end;
    is_populated_.resize(bytes / kBlockBytes);
}

void SharedMapping::populate(std::uint64_t position, std::uint64_t size) {
    if (size < kMinBytesToPopulate) {
        return;
    }
    for (std::uint64_t block = start_of_block(position); block < position + size; block += kBlockBytes) {
        if (const std::size_t index = (block - begin_) / kBlockBytes; !is_populated_[index]) {
            ::madvise(at(block), std::min(kBlockBytes, end_ - block), kPopulateRead);
            is_populated_[index] = true;
        }
    }
}

}  // namespace ddl::state
