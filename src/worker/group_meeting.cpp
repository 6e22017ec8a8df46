// Implements two protocols over the store: a "meeting", in which the ranks of a group wait for each other before they
// create a communicator, and a "split", which divides ranks into groups by colour as MPI_Comm_split does. README.md
// lists their keys.
#include "ddlaunch/group_meeting.hpp"

#include <algorithm>
#include <cstdlib>
#include <iterator>
#include <map>
#include <optional>
#include <span>
#include <utility>

#include "base/concat.hpp"
#include "worker/store_steps.hpp"

namespace ddlaunch::detail {
namespace {

using ddl::concat;
using ddl::worker::StoreSteps;
using std::chrono::milliseconds;

constexpr char kArrivals[] = "arrivals";
constexpr char kAbsent[] = "absent";
constexpr char kUnreadable[] = "cannot read from the store which ranks are ready";
constexpr char kNotReady[] = "all ranks arrived, but these are not ready: ";
// The arrival counter is set to this value just before its key is removed. A rank that increments it then gets a
// negative count, and so knows that its increment is lost and must be repeated.
constexpr char kRetired[] = "-1000000000000000000";

std::string entry_of(int rank) {
    return concat({std::to_string(rank), " "});
}

// Returns a hash of the group's members for its key prefix. Two groups, such as a row and a column of a grid of ranks,
// may have the same name and colour, and must not count each other's arrivals.
std::string members_hash(const Group& group) {
    std::uint64_t hash = 0xcbf29ce484222325ULL;  // FNV-1a
    for (const int member : group.members) {
        hash = (hash ^ static_cast<std::uint64_t>(member)) * 0x100000001b3ULL;
    }
    return std::to_string(hash);
}

// Takes this rank's arrival back after a timeout. Returns false if the last rank has arrived meanwhile.
// The reply to compare_set does not tell which of two identical writes has won, so each rank appends its rank number to
// the count that it writes. add() reads only the digits before that suffix.
bool withdraw(StoreSteps& steps, std::int64_t full, int rank) {
    constexpr int kTries = 4;
    std::string count = steps.peek(kArrivals);
    for (int tries = 0; tries < kTries; ++tries) {
        const std::int64_t arrived = std::strtoll(count.c_str(), nullptr, 10);
        if (arrived >= full) {
            return false;
        }
        const std::string fewer = concat({std::to_string(arrived - 1), " ", std::to_string(rank)});
        steps.post_compare_set(kArrivals, count, fewer);
        if (count = steps.blob(); count == fewer) {
            return true;
        }
    }
    // Many ranks are withdrawing at once, and only one of them wins each compare_set. Fall back to a plain decrement.
    if (steps.add(kArrivals, -1) + 1 < full) {
        return true;
    }
    steps.add(kArrivals, 1);
    return false;
}

std::string stalled_ranks(StoreSteps& steps, const std::vector<int>& members, milliseconds timeout) {
    const auto named = [](const std::vector<int>& ranks, const char* why) {
        return concat({kNotReady, world_ranks(ranks), " (", why, ")"});
    };
    if (const auto outside = not_listed(steps.peek(kEnteredList), members); !outside.empty()) {
        return named(outside, "did not enter NCCL");
    }
    const ddl::worker::Deadline deadline(std::min(timeout, milliseconds(1000)));
    for (ddl::worker::Pauses pauses(milliseconds(20));;) {
        const auto unready = not_listed(steps.peek(kReadyList), members);
        const auto unfinished = not_listed(steps.peek(kTimedOutList), unready);
        if (unfinished.empty()) {
            return "all ranks arrived and are waiting inside NCCL; check the network between them (NCCL_DEBUG=INFO)";
        }
        const auto silent = not_listed(steps.peek(kFailedList), unfinished);
        if (silent.empty()) {
            return named(unfinished, "failed inside NCCL");
        }
        if (!pauses.sleep(deadline)) {
            return named(silent, "stopped responding inside NCCL");
        }
    }
}

std::string ready_key(int rank) {
    return concat({"ready/", std::to_string(rank)});
}

// Waits until all ranks have set their ready keys, and returns whether they have. The caller already has its
// communicator and waits only to clean up, so this gives up within kResyncLimit once no further rank gets ready.
bool await_ready_keys(StoreSteps& steps, std::span<const std::string> keys) {
    const ddl::worker::Deadline deadline = steps.deadline();
    for (std::size_t list_size = 0; !keys.empty();) {
        const std::size_t count = steps.post_wait_for_some(keys);
        if (steps.await(std::min(deadline.left(), Store::kResyncLimit / 2))) {
            keys = keys.subspan(count);
            continue;
        }
        const std::size_t before = std::exchange(list_size, steps.peek(kReadyList).size());
        if (list_size == before || deadline.passed()) {
            return false;
        }
    }
    return true;
}

// ---- splits -----------------------------------------------------------------------------------------------------

std::string colour_key(int rank) {
    return concat({"colour/", std::to_string(rank)});
}

std::string group_key(int colour) {
    return concat({"group/", std::to_string(colour)});
}

// Reads all ranks' colours, and returns for each colour the list of its ranks, separated by spaces. Returns nullopt if
// the deadline passes first.
std::optional<std::map<int, std::string>> combine_colours(StoreSteps& steps, int ranks) {
    std::vector<std::string> keys;
    for (int rank = 0; rank < ranks; ++rank) {
        keys.push_back(colour_key(rank));
    }
    const auto texts = steps.read_all(keys);
    if (!texts) {
        return std::nullopt;
    }
    std::vector<Colour> colours;
    std::vector<int> order;
    for (const std::string& text : *texts) {
        order.push_back(static_cast<int>(colours.size()));
        colours.push_back(read_colour(order.back(), text));
    }
    sort_by_key(order, colours);
    std::map<int, std::string> groups;
    for (const int rank : order) {
        groups[colours[static_cast<std::size_t>(rank)].colour] += entry_of(rank);
    }
    return groups;
}

[[noreturn]] void give_up_split(StoreSteps& steps, const std::string& name, int ranks) {
    const std::string why = steps.diagnose(kAbsent, ranks, "the colours of some ranks", [&] {
        constexpr int kPerWrite = 512;
        std::vector<int> absent;
        for (int first = 0; first < ranks; first += kPerWrite) {
            const int end = std::min(first + kPerWrite, ranks);
            for (int rank = first; rank < end; ++rank) {
                steps.post_check(colour_key(rank));
            }
            for (int rank = first; rank < end; ++rank) {
                if (steps.byte() != ddl::wire::reply::kReady) {
                    absent.push_back(rank);
                }
            }
        }
        return absent.empty() ? concat({"rank ", steps.peek("combiner"), " of the world, which combines the colours"})
                              : concat({"the colour of ", world_ranks(absent)});
    });
    throw StoreError(StoreErrc::kTimeout, concat({"group ", name, ": timed out waiting for ", why}));
}

// Counts this rank as finished with a split. The last rank to finish removes the split's keys, and only that rank gets
// true. Call this only for a key space that no later split uses.
bool leave_split(const Store& store, int ranks, milliseconds timeout) {
    bool was_last = false;
    StoreSteps::tidy(store, timeout, nullptr, [&](StoreSteps& steps) {
        if (steps.add("left", 1) != ranks) {
            return;
        }
        for (const auto& each : combine_colours(steps, ranks).value_or(std::map<int, std::string>())) {
            steps.remove(group_key(each.first));
        }
        for (int each = 0; each < ranks; ++each) {
            steps.remove(colour_key(each));
        }
        steps.forget_diagnosis(kAbsent, ranks);
        steps.remove("combiner");
        steps.remove("left");
        steps.settle();
        was_last = true;
    });
    return was_last;
}

}  // namespace

// Publishes this rank's colour, and returns the group of the ranks with that colour. The first rank to arrive reads all
// colours and publishes the groups.
Group split_by_colour(const World& world, const Store& store, const std::string& name, const Colour& own,
                      milliseconds timeout) {
    const std::string rank = std::to_string(world.rank);
    const bool has_colour = own.colour != Colour::kNoColour;
    StoreSteps steps(store, timeout, concat({"group ", name}));
    steps.spare_connection();  // keep the connection after a timeout; each of these requests may safely be repeated
    steps.set(colour_key(world.rank), colour_text(own));
    steps.forget_diagnosis(kAbsent, world.world_size);
    steps.post_compare_set("combiner", "", rank);
    if (has_colour) {
        steps.post_wait(group_key(own.colour));
    }
    if (steps.blob() == rank) {
        const auto groups = combine_colours(steps, world.world_size);
        if (!groups) {
            give_up_split(steps, name, world.world_size);
        }
        for (const auto& [colour, members] : *groups) {
            steps.set(group_key(colour), members);
        }
    }
    Group group{concat({name, "/", std::to_string(own.colour)}), {}, -1};
    if (has_colour) {
        const auto list = steps.read_all({group_key(own.colour)});
        if (!list) {
            give_up_split(steps, name, world.world_size);
        }
        group.members = listed_ranks(list->front());
        group.rank = static_cast<int>(std::ranges::find(group.members, world.rank) - group.members.begin());
    }
    if (group.rank == group.size()) {
        throw StoreError(StoreErrc::kInvalid, concat({"group ", name, ": an earlier split has used this key space"}));
    }
    steps.settle();
    return group;
}

// ---- meetings ---------------------------------------------------------------------------------------------------

Meeting::Meeting(const World& world, const Store& store, const std::string& kind, const std::string& name,
                 const Colouring& colouring, milliseconds timeout)
    : kind_(kind),
      rank_(world.rank),
      timeout_(timeout),
      space_(round_space(store, world, kind, name)),
      counter_(space_) {
    if (!colouring.own || colouring.rule) {
        group_ = find_group(world, nullptr, name, colouring, timeout);
        return;
    }
    group_ = find_group(world, nullptr, name, {}, timeout);
    wait_for_all();  // without this barrier, a rank could read the colours that an earlier call left
    group_ = {};
    group_ = split_by_colour(world, space_, name, *colouring.own, timeout);
    if (leave_split(space_, world.world_size, timeout)) {
        remove_keys(world.world_size, {}, false);
    }
}

std::string Meeting::key(std::string_view name) const {
    return concat({std::to_string(full_), "/", name});
}

void Meeting::wait_for_all() {
    const int size = group_.size();
    counter_ = space_.prefixed(members_hash(group_));
    StoreSteps steps(counter_, timeout_, label(kind_, group_));
    std::int64_t arrivals = 0;
    steps.forget_diagnosis(kAbsent, size);
    if (!StoreSteps::retry(steps.deadline(), [&] { return (arrivals = steps.add(kArrivals, 1)) > 0; })) {
        give_up("a rank has not finished the previous call with this name");
    }
    // No rank reaches the next meeting before all have arrived at this one. So the count of arrivals, rounded up to a
    // multiple of the group size, identifies the meeting.
    full_ = (arrivals + size - 1) / size * size;
    space_ = counter_.prefixed(std::to_string(full_));
    steps.append(key("came"), entry_of(rank_));
    if (arrivals == full_) {
        steps.set(key("full"), "");
    }
    if (steps.wait_for(key("full"))) {
        return;
    }
    bool has_left = withdraw(steps, full_, rank_);
    // If all ranks did arrive, undo the withdrawal. It succeeded only because another rank's withdrawal had lowered the
    // full count for a moment.
    if (has_left && steps.has(key("full"))) {
        steps.add(kArrivals, 1);
        has_left = false;
    }
    if (!has_left) {
        steps.post_wait(key("full"));
        if (steps.await(timeout_)) {
            return;
        }
        give_up("all ranks arrived, but the last one has stopped responding");
    }
    give_up(steps.diagnose(kAbsent, size, "some ranks never came", [&] {
        const std::vector<int> absent = not_listed(steps.peek(key("came")), group_.members);
        return absent.empty() ? "all ranks arrived, but some had given up before the last one did"
                              : concat({world_ranks(absent), " never came"});
    }));
}

void Meeting::sign(const char* list) {
    space_.append(list, entry_of(rank_), std::max(timeout_, Store::kResyncLimit));
}

void Meeting::sign_if_possible(const char* list) {
    try {
        StoreSteps steps(space_, Store::kResyncLimit, label(kind_, group_));
        steps.spare_connection();
        steps.append(list, entry_of(rank_));
        steps.flush();
    } catch (const StoreError&) {
    }
}

void Meeting::throw_if_store_is_lost() {
    if (StoreAccess::connection(space_).seems_lost()) {
        // The request fails on a lost connection, and its exception tells the reason.
        static_cast<void>(space_.check({"full"}, std::max(timeout_, Store::kResyncLimit)));
    }
}

bool Meeting::wait_until_ready(milliseconds timeout) {
    StoreSteps steps(space_, timeout, label(kind_, group_));
    steps.spare_connection();
    steps.append(kReadyList, entry_of(rank_));
    steps.post_add("ready ranks", 1);
    steps.post_wait("all ready");
    if (steps.integer() == group_.size()) {
        steps.set("all ready", "");
    }
    return steps.wait_for("all ready");
}

void Meeting::leave(const std::vector<std::string>& own_keys, bool is_space_in_use) {
    bool is_last = false;
    StoreSteps::tidy(space_, timeout_, nullptr, [&](StoreSteps& steps) {
        for (const std::string& each : own_keys) {
            steps.remove(each);
        }
        is_last = steps.add("left", 1) == group_.size();
    });
    if (is_last) {
        remove_keys(group_.size(), {}, is_space_in_use);
    }
}

// Marks this rank as ready, both in a list and with a key of its own. The list is read to diagnose a failure. The key
// is needed because the store can wait for keys, but not for a list to reach some length.
void Meeting::sign_ready() {
    StoreSteps::tidy(space_, Store::kResyncLimit, nullptr, [&](StoreSteps& steps) {
        steps.append(kReadyList, entry_of(rank_));
        steps.set(ready_key(rank_), "");
    });
}

void Meeting::remove_when_ready(const std::vector<std::string>& keys, const std::function<void()>& check_abort) {
    std::vector<std::string> removed;
    std::ranges::transform(group_.members, std::back_inserter(removed), ready_key);
    bool are_ready = false;
    StoreSteps::tidy(space_, timeout_, check_abort,
                     [&](StoreSteps& steps) { are_ready = await_ready_keys(steps, removed); });
    if (are_ready) {
        removed.insert(removed.end(), keys.begin(), keys.end());
        remove_keys(group_.size(), removed, false);
    }
}

// Removes this meeting's keys. The arrival counter numbers the meetings, and removing it restarts the numbering. So the
// counter is removed only when no meeting has keys any more.
void Meeting::remove_keys(int size, const std::vector<std::string>& keys, bool is_space_in_use) {
    StoreSteps::tidy(counter_, timeout_, nullptr, [&](StoreSteps& steps) {
        for (const std::string& each : keys) {
            steps.remove(key(each));
        }
        for (const char* each : {"came", "full", kEnteredList, kReadyList, "ready ranks", "all ready", "left"}) {
            steps.remove(key(each));
        }
        steps.forget_diagnosis(kAbsent, size);
        if (is_space_in_use || steps.add("removed", size) != full_) {
            return;
        }
        steps.post_compare_set(kArrivals, std::to_string(full_), kRetired);
        if (steps.blob() == kRetired) {  // otherwise a rank has already arrived at the next meeting
            steps.remove("removed");
            steps.remove(kArrivals);
        }
    });
}

std::string Meeting::blame() try {
    StoreSteps steps(space_, Store::kResyncLimit, label(kind_, group_));
    return steps.diagnose("unready", group_.size(), kUnreadable, [&] {
        const std::vector<int> open = not_listed(steps.peek(kReadyList), group_.members);
        return open.empty() ? "all ranks arrived and were ready" : concat({kNotReady, world_ranks(open)});
    });
} catch (const StoreError&) {
    return kUnreadable;
}

std::string Meeting::find_stalled_ranks() try {
    StoreSteps steps(space_, Store::kResyncLimit, label(kind_, group_));
    return steps.diagnose("stalled", group_.size(), kUnreadable,
                          [&] { return stalled_ranks(steps, group_.members, timeout_); });
} catch (const StoreError&) {
    return kUnreadable;
}

void Meeting::give_up(const std::string& why) const {
    throw StoreError(StoreErrc::kTimeout, concat({label(kind_, group_), ": not made within ",
                                                  std::to_string(timeout_.count()), " ms: ", why}));
}

}  // namespace ddlaunch::detail
