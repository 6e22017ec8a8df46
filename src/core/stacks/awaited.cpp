#include "core/stacks/awaited.hpp"

#include <algorithm>
#include <map>
#include <string_view>

namespace ddl::core {
namespace {

using Group = std::vector<const RankEvidence*>;

Awaited answer_with(const Group& group, bool is_certain) {
    Awaited awaited{.is_certain = is_certain};
    for (const RankEvidence* one : group) {
        awaited.ranks.push_back(one->rank);
        awaited.have_exited = one->activity == RankActivity::kExited;
    }
    std::ranges::sort(awaited.ranks);
    return awaited;
}

// Returns the odd rank out if, among the ranks outside known waits, all but one are at the same place. That place may
// be a wait that no library's frame reveals, such as the program's own barrier.
Group rank_apart(const std::vector<RankEvidence>& ranks) {
    std::map<std::string_view, Group> by_place;
    for (const RankEvidence& one : ranks) {
        if (one.activity == RankActivity::kElsewhere || one.activity == RankActivity::kExited) {
            by_place[one.place].push_back(&one);
        }
    }
    const std::size_t shared = std::erase_if(by_place, [](const auto& place) { return place.second.size() > 1; });
    return shared == 1 && by_place.size() == 1 ? by_place.begin()->second : Group();
}

}  // namespace

Awaited awaited_ranks(const std::vector<RankEvidence>& ranks, bool nobody_is_behind) {
    std::map<RankActivity, Group> all;
    std::map<RankActivity, Group> behind;
    for (const RankEvidence& one : ranks) {
        all[one.activity].push_back(&one);
        if (one.is_behind) {
            behind[one.activity].push_back(&one);
        }
    }
    for (const Group& group : {all[RankActivity::kSuspended], behind[RankActivity::kElsewhere]}) {
        if (!group.empty()) {
            return answer_with(group, true);
        }
    }
    // This is only a hint, because a rank with an unreadable stack may just be waiting for its GPU, to log a result.
    if (!behind[RankActivity::kUnknown].empty()) {
        return answer_with(behind[RankActivity::kUnknown], false);
    }
    const Group& elsewhere = all[RankActivity::kElsewhere];
    const Group& exited = all[RankActivity::kExited];
    const std::size_t waiting = all[RankActivity::kWaits].size();
    if (!elsewhere.empty() && elsewhere.size() <= waiting) {
        // If NCCL's counts are all equal, these ranks are still a hint: the others may wait outside NCCL, as in Gloo.
        return answer_with(elsewhere, !nobody_is_behind && exited.empty());
    }
    if (elsewhere.empty() && !exited.empty()) {
        return answer_with(exited, waiting > 0 && all[RankActivity::kUnknown].empty());
    }
    if (const Group apart = rank_apart(ranks); !apart.empty() && !nobody_is_behind) {
        return answer_with(apart, false);
    }
    // A waiting rank that is behind is only a hint. CPUs launch work ahead of their GPUs, so a rank may trail merely
    // because it waits for a result that it wants to log.
    return answer_with(waiting > 0 && !elsewhere.empty() ? elsewhere : behind[RankActivity::kWaits], false);
}

}  // namespace ddl::core
