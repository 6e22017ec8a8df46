#include "state/memory/pinnable_mapping.hpp"

#include <sys/mman.h>
#include <sys/resource.h>
#include <sys/sysinfo.h>

#include <algorithm>

namespace ddl::state {
namespace {

// This is MADV_POPULATE_READ, which glibc defines only since version 2.35.
constexpr int kPopulateRead = 22;
constexpr std::uint64_t kMinBytesToPopulate = std::uint64_t{64} << 10U;

std::size_t bytes_to_map(std::uint64_t begin, std::uint64_t end) {
    return PinnableMapping::start_of_block(end) + PinnableMapping::kBlockBytes - begin;
}

// Returns how much address space to reserve, so that a pinned mapping need not move when the file grows. Normally that
// is the size of the machine's memory, which no state exceeds. Under `ulimit -v` address space is scarce, so only 1/64
// is added, for the index that is appended to a part.
std::size_t addresses_for_growth(std::size_t mapped_bytes) {
    constexpr std::size_t kShareOfIndex = 64;
    rlimit addresses{};
    struct sysinfo machine {};
    if (::getrlimit(RLIMIT_AS, &addresses) == 0 && addresses.rlim_cur == RLIM_INFINITY && ::sysinfo(&machine) == 0) {
        return std::max(mapped_bytes, bytes_to_map(0, machine.totalram * machine.mem_unit));
    }
    return bytes_to_map(0, mapped_bytes + mapped_bytes / kShareOfIndex);
}

}  // namespace

std::unique_ptr<PinnableMapping> PinnableMapping::open(int file, std::uint64_t begin, std::uint64_t end,
                                                       bool populates) {
    void* const start = ::mmap(nullptr, bytes_to_map(begin, end), PROT_READ | PROT_WRITE,
                               MAP_SHARED | (populates ? MAP_POPULATE : 0), file, static_cast<off_t>(begin));
    if (start == MAP_FAILED) {
        return nullptr;
    }
    return std::unique_ptr<PinnableMapping>(new PinnableMapping(static_cast<char*>(start), begin, end, populates));
}

PinnableMapping::PinnableMapping(char* start, std::uint64_t begin, std::uint64_t end, bool is_populated)
    : start_(start),
      begin_(begin),
      end_(end),
      mapped_bytes_(bytes_to_map(begin, end)),
      is_populated_(mapped_bytes_ / kBlockBytes, is_populated) {
    ::madvise(start_, mapped_bytes_, MADV_DONTFORK);
    ::madvise(start_, mapped_bytes_, MADV_DONTDUMP);
}

PinnableMapping::~PinnableMapping() {
    pieces_.clear();
    ::munmap(start_, mapped_bytes_);
}

bool PinnableMapping::remap(std::size_t bytes) {
    pieces_.clear();
    void* const start = ::mremap(start_, mapped_bytes_, bytes, MREMAP_MAYMOVE);
    if (start == MAP_FAILED) {
        return false;
    }
    start_ = static_cast<char*>(start);
    mapped_bytes_ = bytes;
    return true;
}

void PinnableMapping::set_end(std::uint64_t end) {
    if (end < start_of_block(end_)) {
        pieces_.erase(pieces_.upper_bound(end), pieces_.end());
        loans_.reset();
    }
    if (const std::size_t bytes = bytes_to_map(begin_, end); bytes <= mapped_bytes_ || remap(bytes)) {
        end_ = end;
        is_populated_.resize(bytes / kBlockBytes);
    }
}

void PinnableMapping::populate(std::uint64_t position, std::uint64_t size) {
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

bool PinnableMapping::wants_pin(std::uint64_t position) const {
    const auto next = pieces_.upper_bound(position);
    return position < start_of_block(end_) && (next == pieces_.end() || position < next->second.begin);
}

// The address range is divided at the multiples of kMaxPieceBytes, and no piece crosses such a multiple. A new piece
// starts at the previous multiple or at the end of the previous piece, whichever is later.
void PinnableMapping::pin(std::uint64_t position, const Pinner& pinner) {
    if (pieces_.empty()) {
        // Reserve address space before the first pin. If that fails, the pages will be unpinned when the file grows.
        remap(addresses_for_growth(bytes_to_map(begin_, end_)));
    }
    const auto next = pieces_.upper_bound(position);
    const std::uint64_t earlier_end = next == pieces_.begin() ? begin_ : std::prev(next)->first;
    const std::uint64_t begin = std::max(earlier_end, position - position % kMaxPieceBytes);
    const std::uint64_t end = std::min(next_border(position), start_of_block(end_));
    pieces_[end] = {begin, pinner({at(begin), end - begin})};
}

bool PinnableMapping::is_pinned() const {
    return !pieces_.empty() &&
           std::ranges::all_of(pieces_, [](const auto& entry) { return entry.second.pin != nullptr; });
}

std::uint64_t PinnableMapping::next_border(std::uint64_t position) const {
    const std::uint64_t multiple = position - position % kMaxPieceBytes + kMaxPieceBytes;
    const auto next = pieces_.upper_bound(position);
    return next == pieces_.end() ? multiple : std::min(multiple, next->first);
}

}  // namespace ddl::state
