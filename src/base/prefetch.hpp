// Asks the processor to load an entry of a map into its cache.
//
// For the store, whose clients' state has left the cache by their next request. Changes nothing.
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
    asm volatile("");  // g++ drops the call of a function that does nothing but prefetch
}

}  // namespace ddl
