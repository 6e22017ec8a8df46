// How the same thread of every rank agrees on some numbers through the store: all get the greatest of each.
//
// The ranks make the same calls in the same order. The last to arrive works out the result, and the last to read it
// deletes the keys. A call costs each rank two writes, and waits for a silent store without limit. It throws
// StoreError.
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

    // A world of one needs no store.
    Exchange(std::optional<ddlaunch::Store> store, int rank, int world_size)
        : store_(std::move(store)), rank_(rank), ranks_(world_size) {
    }

    // Waits as long as it takes.
    [[nodiscard]] Values greatest(const Values& own);
    // nullopt, on all ranks: one of them has waited for `limit`.
    [[nodiscard]] std::optional<Values> greatest_within(const Values& own, std::chrono::milliseconds limit);
    void leave() noexcept;      // the other ranks' next call fails, and does not wait for this one
    void interrupt() noexcept;  // from any thread
    // After the last call, which the other ranks may have gone beyond. Rank 0 notes the keys that may be left.
    void retire();
    // Deletes those of this process's retired exchanges. By the next resume, all ranks are done with them.
    static void remove_retired(const ddlaunch::Store& store);

private:
    [[nodiscard]] std::vector<std::string> value_keys(std::uint64_t call) const;

    std::optional<ddlaunch::Store> store_;
    int rank_;
    int ranks_;
    std::uint64_t calls_ = 0;
};

// The keys of one thread in the round that takes these snapshots.
[[nodiscard]] std::optional<ddlaunch::Store> prefixed(const std::optional<ddlaunch::Store>& store,
                                                      const wire::SnapshotId& next, const char* thread);

}  // namespace ddl::state
