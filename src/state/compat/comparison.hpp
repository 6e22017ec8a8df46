// Finds out whether the ranks pass the same state to save() or keep(), which store one rank's state for all.
//
// Equal states can have different bytes, so a difference only earns a warning. The ranks compare checksums through the
// store in their 1st, 2nd, 4th, 8th… call. None waits for another, and a store that fails is no error: it only
// ends the comparisons. All objects share one key, which holds the last 64 comparisons.
// Owned by Checkpoints, from one load to the next.
#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <utility>

#include "ddlaunch/worker.hpp"
#include "state/memory/image.hpp"

namespace ddl::state {

class StateComparison {
public:
    struct Difference {
        int other_rank = 0;
        bool is_first = false;  // no other rank has found one since the load
    };

    // `name` is the same on all ranks, and is never used again in this store.
    explicit StateComparison(std::string name) : name_(std::move(name)) {
    }

    // Reports at most one difference. A rank without bytes takes no part.
    [[nodiscard]] std::optional<Difference> compare(const ddlaunch::World& world, std::uint64_t step, Parts parts);

private:
    std::string name_;
    std::uint64_t calls_ = 0;
    bool is_over_ = false;
};

inline constexpr char kOneStateForAll[] =
    "; load() gives every rank the same copy, so state that differs between ranks needs save_shard() instead";

// A warning for the next load from memory, which the agent holds like a state. It has one for all directories.
void leave_warning_for_load(std::uint64_t generation, const std::string& warning, const WaitLimit& limit = {});
[[nodiscard]] std::string warning_for_load(std::uint64_t generation, const WaitLimit& limit);  // empty: none

}  // namespace ddl::state
