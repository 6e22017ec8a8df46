// A short digest of some bytes, to compare them or to notice damage.
#pragma once

#include <cstddef>
#include <cstdint>
#include <string_view>

namespace digits {

// FNV-1a with 64 bits.
inline std::uint64_t checksum_of(const void* start, std::size_t size) {
    std::uint64_t hash = 0xcbf29ce484222325ULL;
    for (const char byte : std::string_view(static_cast<const char*>(start), size)) {
        hash = (hash ^ static_cast<unsigned char>(byte)) * 0x100000001b3ULL;
    }
    return hash;
}

}  // namespace digits
