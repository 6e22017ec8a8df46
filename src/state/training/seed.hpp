// Describes the seed from which a Python process has started the random generators that its script does not seed, and
// lets a later launch ask for the seed of the training that it continues (wire/seed_notes.hpp).
//
// Rank 0 calls these functions when it chooses its training. The last two block until the agent has answered.
#pragma once

#include <cstdint>
#include <string_view>

namespace ddl::state {

struct ProcessSeed {
    std::uint64_t value = 0;   // This is 0 if the process has no seed from ddlaunch, as a C++ program has none.
    std::uint64_t offset = 0;  // The part of `value` by which this process differs from the others of its round.
    // Whether the script has drawn from a generator that it had not seeded, before it opened the training.
    bool has_drawn = false;
};

// Parses the text that on_training() in python/ddlaunch/_seed.py returns. Any other text gives no seed.
[[nodiscard]] ProcessSeed parse_process_seed(std::string_view text);

// Arranges that this process gets the seed `stored` in place of `own` after the next restart.
void request_seed(std::uint64_t generation, const ProcessSeed& own, std::uint64_t stored);
// Whether any round of this launch has called request_seed().
[[nodiscard]] bool was_seed_requested();

}  // namespace ddl::state
