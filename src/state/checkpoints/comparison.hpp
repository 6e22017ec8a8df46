// Detects whether the ranks pass different state to save(), which stores a single rank's state for all.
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
    // `name` identifies this series of comparisons. It must be the same on all ranks, and never reused in this store.
    explicit StateComparison(std::string name) : name_(std::move(name)) {
    }

    // Compares the checksum of `parts` with that of the first rank to make the same call. If they differ, and no other
    // rank has found a difference since the load, it returns that first rank. After any difference, the object compares
    // no more. A rank that passes no bytes is not compared.
    [[nodiscard]] std::optional<int> compare(const ddlaunch::World& world, std::uint64_t step, Parts parts);

private:
    std::string name_;
    std::uint64_t calls_ = 0;
    bool is_over_ = false;
};

}  // namespace ddl::state
