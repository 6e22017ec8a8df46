#include "state/memory/pinnable_mapping.hpp"

#include <sys/mman.h>

namespace ddl::state {
namespace {

std::size_t bytes_to_map(std::uint64_t begin, std::uint64_t end) {
    return PinnableMapping::start_of_block(end) + PinnableMapping::kBlockBytes - begin;
}

}  // namespace

std::unique_ptr<PinnableMapping> PinnableMapping::open(int file, std::uint64_t begin, std::uint64_t end,
                                                       bool populates) {
    void* const start = ::mmap(nullptr, bytes_to_map(begin, end), PROT_READ | PROT_WRITE,
                               MAP_SHARED | (populates ? MAP_POPULATE : 0), file, static_cast<off_t>(begin));
    if (start == MAP_FAILED) {
        return nullptr;
    }
    return std::unique_ptr<PinnableMapping>(new PinnableMapping(static_cast<char*>(start), begin, end));
}

PinnableMapping::PinnableMapping(char* start, std::uint64_t begin, std::uint64_t end)
    : start_(start), begin_(begin), end_(end), mapped_bytes_(bytes_to_map(begin, end)), pinned_end_(begin) {
    ::madvise(start_, mapped_bytes_, MADV_DONTFORK);
    ::madvise(start_, mapped_bytes_, MADV_DONTDUMP);
}

PinnableMapping::~PinnableMapping() {
    unpin();
    ::munmap(start_, mapped_bytes_);
}

void PinnableMapping::set_end(std::uint64_t end) {
    if (end < start_of_block(end_)) {
        unpin();
        loans_.reset();
    }
    if (const std::size_t bytes = bytes_to_map(begin_, end); bytes > mapped_bytes_) {
        unpin();
        void* const start = ::mremap(start_, mapped_bytes_, bytes, MREMAP_MAYMOVE);
        if (start == MAP_FAILED) {
            return;
        }
        start_ = static_cast<char*>(start);
        mapped_bytes_ = bytes;
    }
    end_ = end;
}

void PinnableMapping::begin_use() {
    has_pinned_in_use_ = false;
    pin_time_ = {};
}

bool PinnableMapping::wants_pin() const {
    return !has_pinned_in_use_ && pinned_end_ < start_of_block(end_);
}

void PinnableMapping::pin(const Pinner& pinner) {
    const auto began = std::chrono::steady_clock::now();
    unpin();
    pinned_end_ = start_of_block(end_);
    pin_ = pinner({start_, pinned_end_ - begin_});
    has_pinned_in_use_ = true;
    pin_time_ += std::chrono::steady_clock::now() - began;
}

void PinnableMapping::unpin() {
    pin_.reset();
    pinned_end_ = begin_;
}

}  // namespace ddl::state
