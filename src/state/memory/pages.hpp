// Allocates, maps and fills the pages of a state's file in memory.
//
// With pages of 4 KiB, each GB of a mapping takes a tenth of a second or more to fault in, and as long again to unmap.
// A killed worker would keep its GPU during that time. With huge pages, both take under a millisecond. Linux 6.1 and
// later give them to a file in memory on request, unless the setting `shmem_enabled` is `deny`.
#pragma once

#include <cstddef>
#include <cstdint>
#include <string_view>

namespace ddl::state {

inline constexpr std::size_t kHugePageBytes = std::size_t{2} << 20U;

[[nodiscard]] constexpr std::uint64_t round_up(std::uint64_t size, std::uint64_t unit) {
    return size + ((unit - (size % unit)) % unit);
}

// Allocates the pages of the file from `begin` to `end`, as huge ones where the kernel can, and extends the file to
// `end` if it is shorter. Bytes that the file already has stay as they are. On failure it returns false and sets errno.
[[nodiscard]] bool allocate_pages(int file, std::uint64_t begin, std::uint64_t end);
// Returns how many bytes of the file have no pages yet.
[[nodiscard]] std::uint64_t bytes_without_pages(int file);

// Works like mmap() for reading and writing, but chooses an address at which huge pages can be mapped whole. On failure
// it returns null and sets errno.
[[nodiscard]] char* map_pages(int file, std::uint64_t begin, std::size_t size, int flags);
// Resizes a mapping of map_pages(), which may move. On failure it returns null, sets errno, and keeps the old mapping.
[[nodiscard]] char* remap_pages(char* start, std::size_t size, std::size_t new_size);

// Copies with non-temporal stores, which bypass the CPU cache. memcpy() uses those only for a piece that is about as
// large as the cache. A state consists of many smaller pieces, for which memcpy() would read each cache line of the
// target before writing it.
void copy_past_cache(char* to, std::string_view from);

}  // namespace ddl::state
