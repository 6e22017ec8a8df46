// NCCL's bootstrap roots: how many a group has, which ranks make them, and their unique ids in the store.
//
// A root is a thread and a listening socket in the process that made its id. Both stay until all its ranks have
// connected, and NCCL has no call to end them. So an id is made only when all ranks are about to use it.
#pragma once

#include <optional>
#include <string>
#include <vector>

#include "ddlaunch/detail/nccl_library.hpp"
#include "worker/store_steps.hpp"

namespace ddl::worker::nccl {

// `version` is NCCL's at run time. Throws Error kInvalid or kUnsupported.
[[nodiscard]] int number_of_roots(int ranks, int ranks_per_root, int version, const std::string& who);

// The root that this rank makes, or -1. Roots are the first ranks of equal blocks, the first blocks one longer where
// the number of ranks asks for it: the division that NCCL expects.
[[nodiscard]] int root_of(int rank, int ranks, int roots);

// Starts a root. Throws Error kNccl.
[[nodiscard]] std::string make_id(const ddl_nccl_calls& calls, const std::string& who);

// The ids of all roots as an array of ncclUniqueId. Throws Error kInvalid.
[[nodiscard]] std::string join_ids(const std::vector<std::string>& values, const std::string& who);

// The ids in the store. Each root sets a key. The first rank to offer it combines them, so that the others wait for one
// key and read one value.
class StoredIds {
public:
    StoredIds(int roots, int rank) : roots_(roots), rank_(std::to_string(rank)) {
    }

    void post_offer(StoreSteps& steps) const;
    void read_answer(StoreSteps& steps);  // to post_offer()

    [[nodiscard]] std::string key_of(int root) const;
    [[nodiscard]] std::string awaited_key() const;
    // Nullopt: the deadline has passed.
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
