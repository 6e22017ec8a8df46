// Exchange is an all-reduce through the store: each rank contributes a list of numbers, and all ranks get the maximum
// of each. Every thread that needs this has its own Exchange, which talks to the same thread of the other ranks.
//
// All ranks must make the same calls in the same order. The last rank to arrive computes the result, and the last rank
// to read the result deletes the keys. A call costs each rank two writes. It waits without limit for a store that does
// not answer, and throws StoreError on failure.
#pragma once

#include <chrono>
#include <cstdint>
#include <optional>
#include <string>
#include <vector>

#include "ddlaunch/store.hpp"
#include "wire/snapshot_name.hpp"

namespace ddl::state {

class Exchange {
public:
    using Values = std::vector<std::uint64_t>;

    // A job with a single rank needs no `store`.
    Exchange(std::optional<ddlaunch::Store> store, int rank, int world_size)
        : store_(std::move(store)), rank_(rank), ranks_(world_size) {
    }

    // Returns the element-wise maximum of all ranks' values. It waits for the other ranks without a timeout.
    [[nodiscard]] Values greatest(const Values& own);
    // Works like greatest(), but returns nullopt on all ranks if any rank has waited for longer than `limit`.
    [[nodiscard]] std::optional<Values> greatest_within(const Values& own, std::chrono::milliseconds limit);
    // Offers the text `own`, which may be empty, and returns the texts of the ranks in `sources`.
    [[nodiscard]] std::vector<std::string> texts_of(const std::vector<int>& sources, const std::string& own);
    // Withdraws this rank, so that the other ranks' next call fails instead of waiting for it.
    void leave() noexcept;
    // Interrupts a call that is blocked. Any thread may call this method.
    void interrupt() noexcept;
    // Call this method after the last exchange. On rank 0, it records for remove_retired() which keys may be left in
    // the store, including those of later calls that other ranks may have begun.
    void retire();
    // Deletes the keys that retire() has recorded in this process. Call it at the next resume, when no rank uses them.
    static void remove_retired(const ddlaunch::Store& store);

private:
    [[nodiscard]] std::vector<std::string> value_keys(std::uint64_t call) const;

    std::optional<ddlaunch::Store> store_;
    int rank_;
    int ranks_;
    std::uint64_t calls_ = 0;
};

// Returns a view of `store` whose keys are private to the named thread and to the round that the id `next` belongs to.
// Returns nullopt if there is no store.
[[nodiscard]] std::optional<ddlaunch::Store> prefixed(const std::optional<ddlaunch::Store>& store,
                                                      const wire::SnapshotId& next, const char* thread);

}  // namespace ddl::state
