// Decides how many NCCL bootstrap roots a group has and which ranks start them, and exchanges the roots' unique ids
// through the store.
//
// A root is a thread with a listening socket, in the process that created the unique id. Both stay until all of the
// root's ranks have connected, and NCCL has no call to end them. So an id is created only when all ranks are about to
// use it.
#pragma once

#include <optional>
#include <string>
#include <vector>

#include "ddlaunch/detail/nccl_library.hpp"
#include "worker/store_steps.hpp"

namespace ddl::worker::nccl {

// Returns how many roots a communicator of `ranks` ranks uses. `version` is the version of the loaded NCCL. Throws
// Error with kInvalid if `ranks_per_root` is negative, or with kUnsupported if NCCL is too old for it.
[[nodiscard]] int number_of_roots(int ranks, int ranks_per_root, int version, const std::string& who);

// Returns the index of the root that `rank` starts, or -1 if it starts none. As NCCL expects, the ranks are divided
// into one block per root, and the first rank of each block starts the root. If the division leaves a remainder, the
// first blocks are one rank longer.
[[nodiscard]] int root_of(int rank, int ranks, int roots);

// Starts a root in this process, and returns its unique id. Throws Error with kNccl on failure.
[[nodiscard]] std::string make_id(const ddl_nccl_calls& calls, const std::string& who);

// Concatenates the roots' ids into an array of ncclUniqueId. Throws Error with kInvalid if an id has the wrong size.
[[nodiscard]] std::string join_ids(const std::vector<std::string>& values, const std::string& who);

// Exchanges the roots' unique ids through the store. Each root's rank stores its id under a key of its own. The first
// rank that volunteers with post_offer() combines the ids, so that the others wait for one key and read one value.
class StoredIds {
public:
    StoredIds(int roots, int rank) : roots_(roots), rank_(std::to_string(rank)) {
    }

    void post_offer(StoreSteps& steps) const;
    void read_answer(StoreSteps& steps);  // reads the reply to post_offer(), which says whether this rank combines

    [[nodiscard]] std::string key_of(int root) const;
    [[nodiscard]] std::string awaited_key() const;
    // Waits for the ids of all roots, and returns them concatenated. Returns nullopt if the deadline passes.
    [[nodiscard]] std::optional<std::string> collect(StoreSteps& steps, const std::string& who) const;
    [[nodiscard]] std::vector<std::string> all_keys() const;

private:
    [[nodiscard]] bool are_combined() const;
    [[nodiscard]] std::vector<std::string> root_keys() const;

    int roots_;
    std::string rank_;
    bool is_combiner_ = false;
};

}  // namespace ddl::worker::nccl
