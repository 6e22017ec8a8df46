// How the ranks of a group meet before a library connects them. Included by gloo.hpp, nccl.hpp and c10d.hpp; programs
// have no use for it.
//
// Nothing connects before all ranks are there, and every meeting has keys of its own. So a name may be used again, a
// call that has timed out may be repeated, and its error names who was missing. All state is in the store.
#pragma once

#include <algorithm>
#include <chrono>
#include <cstdint>
#include <functional>
#include <string>
#include <utility>
#include <vector>

#include <ddlaunch/group.hpp>
#include <ddlaunch/store.hpp>
#include <ddlaunch/worker.hpp>

namespace ddlaunch::detail {

// For questions to the store after a deadline has passed.
inline constexpr std::chrono::milliseconds kStorePatience = std::chrono::seconds(2);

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

class Meeting {
public:
    // Finds this rank's group, which blocks where colours are told over the store.
    Meeting(const World& world, const Store& store, const std::string& kind, const std::string& name,
            const Colouring& colouring, std::chrono::milliseconds timeout)
        : kind_(kind), rank_(world.rank), timeout_(timeout), space_(round_space(store, world, kind, name)) {
        if (colouring.own && !colouring.rule) {
            group_ = find_group(world, nullptr, name, {}, timeout);
            wait_for_all();  // or the colours of an earlier call would be read
        }
        group_ = find_group(world, &space_, name, colouring, timeout);
    }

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
    void wait_for_all() {
        Store shared = space_.prefixed(members_hash());
        // No rank gets to the next meeting before this one is full, so the count of arrivals numbers the meetings.
        const std::int64_t arrivals = shared.add("arrivals", 1, timeout_);
        const std::int64_t full = (arrivals + group_.size() - 1) / group_.size() * group_.size();
        space_ = shared.prefixed(std::to_string(full));
        sign("came");
        if (arrivals == full) {
            space_.set("full", "", timeout_);
        }
        if (in_time([this] { space_.wait({"full"}, timeout_); })) {
            return;
        }
        if (!withdraw(shared, full)) {
            if (in_time([this] { space_.wait({"full"}, timeout_); })) {
                return;
            }
            give_up("all ranks arrived, but the last one has stopped responding");
        }
        const std::string absent = not_on("came");
        give_up(absent.empty() ? "all ranks arrived, but some had given up before the last one did"
                               : absent + " never came");
    }

    // Adds this rank to a list of the meeting.
    void sign(const char* list) {
        sign_list(space_, list, rank_, std::max(timeout_, kStorePatience));
    }
    // Those of `ranks` that have not signed the list.
    [[nodiscard]] std::vector<int> unsigned_ranks(const char* list, const std::vector<int>& ranks) {
        return not_listed(space_.try_get(list, kStorePatience).value_or(""), ranks);
    }

    void say_ready() {
        sign("ready");
    }

    // For the text of a failure after wait_for_all().
    [[nodiscard]] std::string blame() {
        try {
            const std::string open = not_on("ready");
            return open.empty() ? "all ranks arrived and were ready"
                                : "all ranks arrived, but these are not ready: " + open;
        } catch (const StoreError&) {
            return "cannot read from the store which ranks are ready";
        }
    }

    [[noreturn]] void give_up(const std::string& why) const {
        throw StoreError(StoreErrc::kTimeout, label(kind_, group_) + ": not made within " +
                                                  std::to_string(timeout_.count()) + " ms: " + why);
    }

private:
    // Rows and columns may have the same name and colour, and must not count each other's arrivals.
    [[nodiscard]] std::string members_hash() const {
        std::uint64_t hash = 0xcbf29ce484222325ULL;  // FNV-1a
        for (const int member : group_.members) {
            hash = (hash ^ static_cast<std::uint64_t>(member)) * 0x100000001b3ULL;
        }
        return std::to_string(hash);
    }

    // False if the last rank has come meanwhile. The answer of compare_set does not tell which of two equal writes has
    // won, so each rank pads the count with its own mark; add() reads the digits in front of it.
    bool withdraw(Store& shared, std::int64_t full) const {
        std::string count = shared.get("arrivals", kStorePatience);
        while (std::stoll(count) < full) {
            const std::string fewer = std::to_string(std::stoll(count) - 1) + " " + std::to_string(rank_);
            count = shared.compare_set("arrivals", count, fewer, kStorePatience);
            if (count == fewer) {
                return true;
            }
        }
        return false;
    }

    // Empty if all members are on the list.
    std::string not_on(const char* list) {
        const std::vector<int> ranks = unsigned_ranks(list, group_.members);
        return ranks.empty() ? "" : world_ranks(ranks);
    }

    std::string kind_;
    int rank_;  // in the world
    std::chrono::milliseconds timeout_;
    Store space_;
    Group group_;
};

}  // namespace ddlaunch::detail
