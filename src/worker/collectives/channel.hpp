// Runs one rank's sequence of collectives (barrier, broadcast and so on) through the key-value store. Only one thread
// at a time may use a channel. Its functions throw StoreError.
//
// Each collective is one numbered step. Every rank stores its request and increments the step's counter. The last rank
// to arrive combines the requests and stores the result. Every rank then deletes its request and increments the counter
// again, and the last rank to do so deletes the step's remaining keys.
//
// The store may hold keys of earlier processes: torchrun keeps it across restarts, and a script may run several
// programs. So steps belong to a numbered session, in which each rank number can be claimed once. A process that finds
// its rank already claimed closes that session and tries the next. Step 0 only waits for all claims, so that a process
// that ended before the last claim cannot have a request in step 1, the first real collective. After step 1, a rank
// deletes its claim and advances the session number at which later processes start. That number is the only key that
// stays in the store.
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

// Returns the result of encode_request(), or throws StoreError with kInvalid if the call's arguments are wrong.
[[nodiscard]] std::string request_or_throw(const CollectiveCall& call, std::string_view data, int rank, int world_size);

class CollectiveChannel {
public:
    using Decider = std::function<std::string(const std::vector<std::string>&)>;

    // `store` must have a key prefix that is reserved for this channel. It may be nullopt if the world size is 1.
    // `is_private` promises that no other processes ever use the prefix. A private channel needs no session, and
    // leaves no key behind.
    CollectiveChannel(const std::optional<ddlaunch::Store>& store, int rank, int world_size, bool is_private = false);

    // Runs one collective and returns its values. After it has thrown kTimeout, the next call must repeat that request.
    std::vector<std::string> run(const CollectiveCall& call, const std::string& request, const Deadline& deadline);
    // Gathers every rank's `own` on rank 0, which passes them to `decider` in rank order. Returns the decider's result
    // on all ranks. Only a private channel supports this.
    std::string decide(const std::string& own, const Decider& decider, const Deadline& deadline);

private:
    // Runs one collective through the store, and returns its encoded result. `name` is the prefix of error messages.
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
    ddlaunch::Store::Timeout reply_limit_{};  // the timeout for store requests that do not wait for another rank
    std::int64_t session_ = 0;
    std::uint64_t step_;
    bool claimed_;
    // Whether this rank has already stored its request for the current step.
    bool posted_ = false;
    // Whether this rank is the one that combines the requests of the current step.
    bool combines_ = false;
    // The request of a call that has timed out, and that the caller must repeat.
    std::optional<std::string> unfinished_;
    // The store keys that hold the explanations of this step's timeouts. They are deleted when the step ends.
    std::set<std::string> diagnoses_;
};

}  // namespace ddl::worker
