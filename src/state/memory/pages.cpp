#include "state/memory/pages.hpp"

#include <fcntl.h>
#include <sys/mman.h>
#include <sys/stat.h>
#include <unistd.h>

#ifdef __SSE2__
#include <emmintrin.h>
#endif

#include <algorithm>
#include <cerrno>

#include "state/io/threads.hpp"

namespace ddl::state {
namespace {

// This is MADV_COLLAPSE, which glibc defines only since version 2.37.
constexpr int kCollapse = 25;
constexpr std::size_t kAllocatingThreads = 8;

// Reserves addresses whose offset within a huge page equals that of `position`. Returns null if the process has too few
// addresses, as under `ulimit -v`.
char* reserve_aligned(std::uint64_t position, std::size_t size) {
    size = round_up(size, static_cast<std::size_t>(::sysconf(_SC_PAGESIZE)));
    void* const area = ::mmap(nullptr, size + kHugePageBytes, PROT_NONE, MAP_PRIVATE | MAP_ANONYMOUS, -1, 0);
    if (area == MAP_FAILED) {
        return nullptr;
    }
    const std::size_t head = (position - reinterpret_cast<std::uintptr_t>(area)) % kHugePageBytes;
    char* const start = static_cast<char*>(area) + head;
    ::munmap(area, head);
    ::munmap(start + size, kHugePageBytes - head);
    return start;
}

bool allocate_range(int file, std::uint64_t position, std::uint64_t size) {
    return TEMP_FAILURE_RETRY(::fallocate(file, 0, static_cast<off_t>(position), static_cast<off_t>(size))) == 0;
}

// Asks for a huge page in each place that lies wholly in the range. The kernel makes one only where the file already
// has a small page. A thread gives up at its first refusal, since the kernel may have searched long before it refused.
void allocate_huge_pages(int file, std::uint64_t begin, std::uint64_t end) {
    const std::uint64_t first = round_up(begin, kHugePageBytes);
    const std::size_t count = first < end ? (end - first) / kHugePageBytes : 0;
    char* const start = count > 0 ? map_pages(file, first, count * kHugePageBytes, MAP_SHARED) : nullptr;
    if (start == nullptr) {
        return;
    }
    share_tasks(count, kAllocatingThreads, [file, first, start](const NextTask& next) {
        while (const auto page = next()) {
            const std::size_t offset = *page * kHugePageBytes;
            if (!allocate_range(file, first + offset, 1) ||
                (::madvise(start + offset, kHugePageBytes, kCollapse) != 0 && errno != EAGAIN)) {
                return;
            }
        }
    });
    ::munmap(start, count * kHugePageBytes);
}

}  // namespace

bool allocate_pages(int file, std::uint64_t begin, std::uint64_t end) {
    // The last byte comes first, because a huge page must lie within the file.
    if (!allocate_range(file, end - 1, 1)) {
        return false;
    }
    allocate_huge_pages(file, begin, end);
    // A signal makes fallocate() undo its work, so it gets pieces that it can finish between two signals.
    for (std::uint64_t piece = begin; piece < end; piece += kHugePageBytes) {
        if (!allocate_range(file, piece, std::min<std::uint64_t>(end - piece, kHugePageBytes))) {
            return false;
        }
    }
    return true;
}

std::uint64_t bytes_without_pages(int file) {
    struct stat facts {};
    ::fstat(file, &facts);
    return static_cast<std::uint64_t>(std::max<off_t>(facts.st_size - (facts.st_blocks * S_BLKSIZE), 0));
}

char* map_pages(int file, std::uint64_t begin, std::size_t size, int flags) {
    char* const place = reserve_aligned(begin, size);
    flags |= place != nullptr ? MAP_FIXED : 0;
    void* const start = ::mmap(place, size, PROT_READ | PROT_WRITE, flags, file, static_cast<off_t>(begin));
    if (const int error = errno; start == MAP_FAILED && place != nullptr) {
        ::munmap(place, size);
        errno = error;
    }
    return start != MAP_FAILED ? static_cast<char*>(start) : nullptr;
}

// A failed mremap() may have freed the reserved addresses already, so they are left alone.
char* remap_pages(char* start, std::size_t size, std::size_t new_size) {
    char* const place = reserve_aligned(reinterpret_cast<std::uintptr_t>(start), new_size);
    const int flags = MREMAP_MAYMOVE | (place != nullptr ? MREMAP_FIXED : 0);
    void* const moved = ::mremap(start, size, new_size, flags, place);
    return moved != MAP_FAILED ? static_cast<char*>(moved) : nullptr;
}

void copy_past_cache(char* to, std::string_view from) {
#ifdef __SSE2__
    constexpr std::size_t kLineBytes = 64;
    constexpr std::size_t kSmallestBytes = std::size_t{16} << 10U;
    if (from.size() >= kSmallestBytes) {
        const std::size_t head = from.copy(to, -reinterpret_cast<std::uintptr_t>(to) % kLineBytes);
        const std::size_t end = from.size() - (from.size() - head) % kLineBytes;
        for (std::size_t line = head; line < end; line += kLineBytes) {
#pragma GCC unroll 4
            for (std::size_t at = 0; at < kLineBytes; at += sizeof(__m128i)) {
                _mm_stream_si128(reinterpret_cast<__m128i*>(to + line + at),
                                 _mm_loadu_si128(reinterpret_cast<const __m128i*>(from.data() + line + at)));
            }
        }
        _mm_sfence();
        to += end;
        from.remove_prefix(end);
    }
#endif
    from.copy(to, from.size());
}

}  // namespace ddl::state
