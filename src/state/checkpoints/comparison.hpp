// Detects whether the ranks pass different state to save() or keep(), which store a single rank's state for all.
//
// Equal states can have different bytes, so a difference only causes a warning. The ranks compare checksums through the
// store in their 1st, 2nd, 4th, 8th… call, and no rank waits for another. If the store fails, the comparisons stop
// without an error. All StateComparison objects share one store key, which holds the last 64 comparisons. Checkpoints
// owns these objects, and replaces them at each load.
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
        bool is_first = false;  // whether this rank is the first to find a difference since the load
    };

    // `name` identifies this series of comparisons. It must be the same on all ranks, and never reused in this store.
    explicit StateComparison(std::string name) : name_(std::move(name)) {
    }

    // Compares the checksum of `parts` with that of the first rank to make the same call. After it has returned a
    // difference once, the object compares no more. A rank that passes no bytes is not compared.
    [[nodiscard]] std::optional<Difference> compare(const ddlaunch::World& world, std::uint64_t step, Parts parts);

private:
    std::string name_;
    std::uint64_t calls_ = 0;
    bool is_over_ = false;
};

inline constexpr char kOneStateForAll[] =
    "; load() gives every rank the same copy, so state that differs between ranks needs save_shard() instead";

// Stores a warning in the node's agent, to be printed by the next load of a checkpoint from memory. The agent holds a
// single such warning for all checkpoint directories.
void leave_warning_for_load(std::uint64_t generation, const std::string& warning, const WaitLimit& limit = {});
// Returns the warning that leave_warning_for_load() has stored, or "" if there is none.
[[nodiscard]] std::string warning_for_load(std::uint64_t generation, const WaitLimit& limit);

}  // namespace ddl::state
