// Asks the processor to load an entry of a map into its cache.
//
// The store uses this because a client's state has usually been evicted from the CPU cache by the time of that client's
// next request. The map is not modified.
#pragma once

#include <cstddef>
#include <span>

namespace ddl {

template <class Map>
void prefetch(const Map& map, const typename Map::key_type& key) {
    constexpr std::size_t kCacheLine = 64;
    if (const auto found = map.find(key); found != map.end()) {
        const auto bytes = std::as_bytes(std::span(&found->second, 1));
        for (std::size_t at = 0; at < bytes.size(); at += kCacheLine) {
            __builtin_prefetch(&bytes[at]);
        }
    }
    // Without this empty statement, g++ would remove calls to this function, since prefetching has no visible effect.
    asm volatile("");
}

}  // namespace ddl
