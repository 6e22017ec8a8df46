// A Meeting is a barrier in the store, at which the ranks of a group wait for each other before Gloo or NCCL connects
// them. gloo.hpp, nccl.hpp and c10d.hpp include this header; programs do not use it directly.
//
// No rank connects before all have arrived, and every meeting uses its own store keys. A group's name can therefore be
// reused, a call that has timed out can be repeated, and its error names the missing ranks. All shared state is in the
// store. After a successful meeting, the last rank to leave removes the keys.
#pragma once

#include <chrono>
#include <cstdint>
#include <functional>
#include <string>
#include <string_view>
#include <vector>

#include <ddlaunch/export.hpp>
#include <ddlaunch/group.hpp>
#include <ddlaunch/store.hpp>
#include <ddlaunch/worker.hpp>

namespace ddlaunch::detail {

// The store keys of the lists of ranks that show which rank has stalled NCCL's initialisation. One stalled rank blocks
// all others, so the list of ready ranks alone cannot identify it. Each rank therefore also adds itself to a list when
// it enters NCCL, and to another when it times out or fails. All ranks time out at about the same moment, so a rank
// that is not listed as ready, timed out or failed soon afterwards is frozen or dead.
inline constexpr char kEnteredList[] = "entered";
inline constexpr char kReadyList[] = "ready";
inline constexpr char kTimedOutList[] = "timed out";
inline constexpr char kFailedList[] = "failed";

// Describes a group for error messages, as in "communicator world (rank 1 of 4)". `kind` is what the communication
// library calls a group, such as "context" in Gloo or "communicator" in NCCL.
inline std::string label(const std::string& kind, const Group& group) {
    return kind + " " + group.name + " (rank " + std::to_string(group.rank) + " of " + std::to_string(group.size()) +
           ")";
}

// Formats ranks for an error message, as in "ranks 1 and 3 of the world".
inline std::string world_ranks(const std::vector<int>& ranks) {
    return (ranks.size() == 1 ? "rank " : "ranks ") + rank_text(ranks) + " of the world";
}

inline StoreOptions connect_within(std::chrono::milliseconds timeout) {
    StoreOptions options;
    options.connect_timeout = timeout;
    return options;
}

// Calls `wait` and returns true, or false if it throws a store timeout. Other exceptions propagate.
template <class Wait>
bool in_time(const Wait& wait) {
    try {
        wait();
        return true;
    } catch (const StoreError& error) {
        if (error.code() != StoreErrc::kTimeout) {
            throw;
        }
        return false;
    }
}

class Meeting {
public:
    // Determines which group this rank belongs to. This blocks if the ranks have to exchange their colours (the numbers
    // that select their groups) through the store.
    DDLAUNCH_API DDLAUNCH_VECTORS Meeting(const World& world, const Store& store, const std::string& kind,
                                          const std::string& name, const Colouring& colouring,
                                          std::chrono::milliseconds timeout);

    [[nodiscard]] const Group& group() const {
        return group_;
    }
    [[nodiscard]] std::chrono::milliseconds timeout() const {
        return timeout_;
    }
    // Returns a view of the store with a key prefix that no other meeting uses. Call wait_for_all() first.
    [[nodiscard]] Store& space() {
        return space_;
    }

    // Waits until all ranks of the group have arrived, which takes two round trips to the store. Throws StoreError.
    // After kTimeout this rank's arrival has been withdrawn, so the call can be repeated.
    DDLAUNCH_API void wait_for_all();

    // Adds this rank to the list of ranks under the store key `list`, such as kEnteredList.
    DDLAUNCH_API void sign(const char* list);
    // Like sign(), but ignores errors of the store. Use it while handling another failure, which is the one to report.
    DDLAUNCH_API void sign_if_possible(const char* list);

    // Throws StoreError if the connection to the store is lost. It sends no request while the connection is open.
    DDLAUNCH_API void throw_if_store_is_lost();
    // Marks this rank as ready and waits until all ranks are ready. Returns false on timeout.
    [[nodiscard]] DDLAUNCH_API bool wait_until_ready(std::chrono::milliseconds timeout);
    // Leaves the meeting after wait_until_ready(), and removes `own_keys` from the store. The last rank to leave also
    // removes the meeting's keys. This takes one round trip, whose failure is ignored. Set `is_space_in_use` if the
    // caller goes on using space(), so that no later meeting gets the same key prefix.
    DDLAUNCH_API void leave(const std::vector<std::string>& own_keys, bool is_space_in_use = false);
    // A non-blocking alternative to wait_until_ready() and leave(). It marks this rank as ready without waiting for the
    // store's reply, and ignores a failure.
    void sign_ready();
    // One rank calls this after sign_ready() to clean up. It waits as long as more ranks keep becoming ready. Once all
    // are ready, it removes `keys` and the meeting's own keys. Throws only what `check_abort` throws.
    void remove_when_ready(const std::vector<std::string>& keys, const std::function<void()>& check_abort);

    // Both functions return text for an error message, which names the ranks that did not become ready after
    // wait_for_all(). find_stalled_ranks() is the variant for NCCL, and may take up to a second longer.
    [[nodiscard]] DDLAUNCH_API std::string blame();
    [[nodiscard]] DDLAUNCH_API std::string find_stalled_ranks();

    [[noreturn]] DDLAUNCH_API void give_up(const std::string& why) const;

private:
    // Returns the key under which counter_ reaches the entry `name` of space_.
    [[nodiscard]] std::string key(std::string_view name) const;
    void remove_keys(int size, const std::vector<std::string>& keys, bool is_space_in_use);

    std::string kind_;
    int rank_;  // this rank's number in the whole job, not in the group
    std::chrono::milliseconds timeout_;
    Store space_;
    // A view of the store that all meetings of this group share. It holds their running count of arrivals.
    Store counter_;
    // The value that the count of arrivals has once all ranks have arrived at this meeting.
    std::int64_t full_ = 0;
    Group group_;
};

}  // namespace ddlaunch::detail
