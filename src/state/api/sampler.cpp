// Implements the sampler's shuffle. An epoch's permutation is a Feistel network over the indices up to the next power
// of four, which is applied repeatedly until the result is a valid sample index (cycle walking). It needs no table, and
// only unsigned arithmetic. Checkpoints store positions in this permutation, so it must never change.
#include <algorithm>
#include <bit>
#include <cstdint>
#include <utility>

#include "ddlaunch/state.h"

namespace {

constexpr std::uint64_t kFeistelRounds = 8;
constexpr int kLeastHalfBits = 4;  // the Feistel network shuffles unevenly if its halves have fewer bits

// Hashes `word` with one step of the SplitMix64 generator.
std::uint64_t scramble(std::uint64_t word) {
    word += 0x9E3779B97F4A7C15;
    word = (word ^ (word >> 30)) * 0xBF58476D1CE4E5B9;
    word = (word ^ (word >> 27)) * 0x94D049BB133111EB;
    return word ^ (word >> 31);
}

std::uint64_t shuffled(std::uint64_t index, std::uint64_t samples, std::uint64_t key) {
    const int half = std::max(kLeastHalfBits, (static_cast<int>(std::bit_width(samples - 1)) + 1) / 2);
    const std::uint64_t mask = (std::uint64_t{1} << half) - 1;
    do {
        std::uint64_t left = index >> half;
        std::uint64_t right = index & mask;
        for (std::uint64_t round = 0; round < kFeistelRounds; ++round) {
            left = std::exchange(right, (left + scramble(key ^ (round << 32 | right))) & mask);
        }
        index = left << half | right;
    } while (index >= samples);
    return index;
}

}  // namespace

extern "C" {

uint64_t ddl_sampler_batch_size(const ddl_sampler* sampler) {
    if (sampler == nullptr || sampler->samples == 0) {
        return 0;
    }
    return std::min(sampler->batch_size, sampler->samples - sampler->position % sampler->samples);
}

size_t ddl_sampler_indices(const ddl_sampler* sampler, int rank, int world_size, uint64_t* indices, size_t capacity) {
    const std::uint64_t batch = ddl_sampler_batch_size(sampler);
    if (batch == 0 || rank < 0 || rank >= world_size) {
        return 0;
    }
    const auto own = static_cast<std::uint64_t>(rank);
    const std::uint64_t each = batch / static_cast<std::uint64_t>(world_size);
    const std::uint64_t extra = batch % static_cast<std::uint64_t>(world_size);
    const std::uint64_t first = sampler->position % sampler->samples + own * each + std::min(own, extra);
    const std::uint64_t count = each + (own < extra ? 1 : 0);
    const std::uint64_t key = scramble(scramble(sampler->seed) + sampler->position / sampler->samples);
    for (std::size_t i = 0; indices != nullptr && i < count && i < capacity; ++i) {
        indices[i] = shuffled(first + i, sampler->samples, key);
    }
    return count;
}

}  // extern "C"
