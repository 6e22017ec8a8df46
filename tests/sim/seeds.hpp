// The histories that a simulation runs.
//
//   DDLAUNCH_SIM_SEED=<seed>   replays one seed and prints what happened
//   DDLAUNCH_SIM_SEEDS=<n>     runs that many (without it 2,000, unless the test has its own number)
//   DDLAUNCH_SIM_FIRST=<seed>  starts there
#pragma once

#include <cstdint>
#include <cstdlib>

namespace ddl::sim {

struct Seeds {
    std::uint64_t first = 1;
    std::uint64_t count = 2000;
};

inline Seeds chosen_seeds(const Seeds& usual = {}) {
    const auto number_from = [](const char* variable, std::uint64_t otherwise) -> std::uint64_t {
        const char* const text = std::getenv(variable);
        return text == nullptr ? otherwise : std::strtoull(text, nullptr, 10);
    };
    if (const std::uint64_t only = number_from("DDLAUNCH_SIM_SEED", 0); only != 0) {
        return {only, 1};
    }
    return {number_from("DDLAUNCH_SIM_FIRST", usual.first), number_from("DDLAUNCH_SIM_SEEDS", usual.count)};
}

}  // namespace ddl::sim
