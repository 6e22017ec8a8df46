// One rank's sequence of collectives over the store. Used by one thread at a time; throws StoreError.
//
// In each step a rank sets its request and counts itself. The last one combines the requests and sets the result. Each
// rank then deletes its request and counts itself again, and the last to do so deletes the rest.
//
// The store may hold the keys of earlier processes: torchrun keeps it across restarts, and a script may run several
// programs. So steps belong to a numbered session, in which each rank can be claimed once. A process that finds its
// rank claimed closes the session and tries the next. Step 0 waits for all claims, so that no process which had ended
// before the last claim can have a request in step 1, the first real one. After that step a rank sends later processes
// to the next session, and deletes its claim. That number is the one key that stays.
//
// Ranks of release 0.2.0 take part. They do not count themselves again, so each step also deletes the one before.
#pragma once

#include <cstdint>
#include <functional>
#include <optional>
#include <set>
#include <string>
#include <vector>

#include "ddlaunch/store.hpp"
#include "worker/collectives/records.hpp"
#include "worker/deadline.hpp"

namespace ddl::worker {

// Throws kInvalid.
[[nodiscard]] std::string request_or_throw(const CollectiveCall& call, std::string_view data, int rank, int world_size);

class CollectiveChannel {
public:
    using Decider = std::function<std::string(const std::vector<std::string>&)>;

    // `store` has a prefix for this purpose. A world of one needs none. `is_private`: no other processes ever use the
    // prefix, and no rank is of release 0.2.0. Such a channel needs no session, and leaves no key.
    CollectiveChannel(const std::optional<ddlaunch::Store>& store, int rank, int world_size, bool is_private = false);

    // After kTimeout, the next call must be the same.
    std::vector<std::string> run(const CollectiveCall& call, const std::string& request, const Deadline& deadline);
    // Only for a private channel. Rank 0 gets what all ranks pass, in their order, and all get what it makes of that.
    std::string decide(const std::string& own, const Decider& decider, const Deadline& deadline);

private:
    // `name` begins the message of an error.
    [[nodiscard]] std::string result_of(const std::string& name, const std::string& request, const Decider& decider,
                                        const Deadline& deadline);
    void claim_rank();
    [[nodiscard]] std::vector<std::string> post_and_wait(const std::string& name, const std::string& request,
                                                         bool is_decided, const Deadline& deadline);
    [[nodiscard]] std::string combine(const std::vector<std::string>& requests, const Decider& decider);
    [[nodiscard]] std::string finish_step(std::optional<std::string> result);
    [[nodiscard]] std::string missing_ranks();
    [[nodiscard]] std::string key(std::uint64_t step, std::string_view name) const;
    [[nodiscard]] std::vector<std::string> request_keys() const;

    std::optional<ddlaunch::Store> store_;
    int rank_;
    int world_size_;
    ddlaunch::Store::Timeout reply_limit_{};  // for requests that wait for no rank
    std::int64_t session_ = 0;
    std::uint64_t step_;
    bool claimed_;
    bool are_all_current_;                   // no rank is of release 0.2.0
    bool posted_ = false;                    // in this step
    bool combines_ = false;                  // likewise
    std::optional<std::string> unfinished_;  // the request of a call that has timed out
    std::set<std::string> diagnoses_;        // the keys of this step's timeouts
};

}  // namespace ddl::worker
