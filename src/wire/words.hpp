// Writes and reads sequences of 64-bit little-endian words, as used in checkpoint headers and in messages about
// checkpoints.
//
// These functions do no I/O. word_at() does not check bounds, so the caller must check the size of its input.
#pragma once

#include <bit>
#include <cstdint>
#include <cstring>
#include <initializer_list>
#include <string>
#include <string_view>

namespace ddl::wire {

inline constexpr std::size_t kWordBytes = 8;
static_assert(std::endian::native == std::endian::little);

[[nodiscard]] inline std::string encode_words(std::initializer_list<std::uint64_t> words) {
    return {reinterpret_cast<const char*>(words.begin()), words.size() * kWordBytes};
}

[[nodiscard]] inline std::uint64_t word_at(std::string_view bytes, std::size_t index) {
    std::uint64_t word = 0;
    std::memcpy(&word, &bytes[index * kWordBytes], kWordBytes);
    return word;
}

}  // namespace ddl::wire
