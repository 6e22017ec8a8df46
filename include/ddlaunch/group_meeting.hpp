// How the ranks of a group meet before a library connects them. Included by gloo.hpp, nccl.hpp and c10d.hpp; programs
// have no use for it.
//
// Nothing connects before all ranks are there, and every meeting has keys of its own. So a name may be used again, a
// call that has timed out may be repeated, and its error names who was missing. All state is in the store, and the
// last rank to leave a meeting that has succeeded removes it.
//
// Meeting is part of the library's binary interface: its layout stays.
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

// No rank finishes NCCL's initialisation alone, so the list of ready ranks tells little. Each rank therefore signs a
// list when it enters NCCL, and another when it gives up. The ranks' deadlines pass together, so a rank that is neither
// ready nor on one of these soon afterwards is frozen or dead.
inline constexpr char kEnteredList[] = "entered";
inline constexpr char kReadyList[] = "ready";
inline constexpr char kTimedOutList[] = "timed out";
inline constexpr char kFailedList[] = "failed";

// `kind` is the library's word: "context", "communicator".
inline std::string label(const std::string& kind, const Group& group) {
    return kind + " " + group.name + " (rank " + std::to_string(group.rank) + " of " + std::to_string(group.size()) +
           ")";
}

// "ranks 1 and 3 of the world"
inline std::string world_ranks(const std::vector<int>& ranks) {
    return (ranks.size() == 1 ? "rank " : "ranks ") + rank_text(ranks) + " of the world";
}

inline StoreOptions connect_within(std::chrono::milliseconds timeout) {
    StoreOptions options;
    options.connect_timeout = timeout;
    return options;
}

// False if `wait` has timed out.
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

// Programs that were compiled with earlier headers define a Meeting of their own.
inline namespace in_library {

class Meeting {
public:
    // Finds this rank's group, which blocks where colours are told over the store.
    DDLAUNCH_API DDLAUNCH_VECTORS Meeting(const World& world, const Store& store, const std::string& kind,
                                          const std::string& name, const Colouring& colouring,
                                          std::chrono::milliseconds timeout);

    [[nodiscard]] const Group& group() const {
        return group_;
    }
    [[nodiscard]] std::chrono::milliseconds timeout() const {
        return timeout_;
    }
    // After wait_for_all(): keys that no other meeting has.
    [[nodiscard]] Store& space() {
        return space_;
    }

    // Two round trips. Throws StoreError; after kTimeout it is as if this rank had never come.
    DDLAUNCH_API void wait_for_all();

    // Adds this rank to a list of the meeting.
    DDLAUNCH_API void sign(const char* list);
    // The same while a failure is on its way, which matters more than an error of the store.
    DDLAUNCH_API void sign_if_possible(const char* list);

    // Sends nothing while the connection is open.
    DDLAUNCH_API void throw_if_store_is_lost();
    // Says that this rank is ready, and waits for the others. False at the deadline.
    [[nodiscard]] DDLAUNCH_API bool wait_until_ready(std::chrono::milliseconds timeout);
    // After that. Removes `own_keys`; the last rank removes the meeting's. One round trip, whose failure is ignored.
    // With `is_space_in_use`, no later meeting gets the same space.
    DDLAUNCH_API void leave(const std::vector<std::string>& own_keys, bool is_space_in_use = false);
    // Instead of these two: says that this rank is ready, awaits no reply, and ignores a failure.
    void sign_ready();
    // After that, in one rank. It waits while further ranks get ready, and removes `keys` and the meeting's once all
    // are. Throws only what `check_abort` throws.
    void remove_when_ready(const std::vector<std::string>& keys, const std::function<void()>& check_abort);

    // For the text of a failure after wait_for_all(). The second is for NCCL, and takes up to a second more.
    [[nodiscard]] DDLAUNCH_API std::string blame();
    [[nodiscard]] DDLAUNCH_API std::string find_stalled_ranks();

    [[noreturn]] DDLAUNCH_API void give_up(const std::string& why) const;

private:
    [[nodiscard]] std::string key(std::string_view name) const;  // of space_, as counter_ sees it
    void remove_keys(int size, const std::vector<std::string>& keys, bool is_space_in_use);

    std::string kind_;
    int rank_;  // in the world
    std::chrono::milliseconds timeout_;
    Store space_;
    Store counter_;          // the space of all meetings of these ranks
    std::int64_t full_ = 0;  // the count of arrivals that fills this meeting
    Group group_;
};

}  // namespace in_library

}  // namespace ddlaunch::detail
