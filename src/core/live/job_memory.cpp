#include "core/live/job_memory.hpp"

#include <algorithm>
#include <utility>

namespace ddl::core {

// Until the launch id is final, a higher id from a node replaces this agent's. So a coordinator that has just started
// continues the latest launch that any of its nodes remembers.
JobMemory::Verdict JobMemory::admit(std::uint64_t launch, Sender sender) {
    if (launch == 0) {
        return Verdict::kSameLaunch;
    }
    is_settled_ = is_settled_ || sender == Sender::kCoordinator;
    if (launch_ == 0 || launch_ == launch) {
        launch_ = launch;
        return Verdict::kSameLaunch;
    }
    if (sender == Sender::kNode && (is_settled_ || launch < launch_)) {
        return Verdict::kOtherLaunch;
    }
    replace_launch(launch);
    return Verdict::kReplaced;
}

// Within one launch, a new round's generation is higher than that of every note. If it is not, the coordinator has
// started to count from 1 again, so the notes are from an earlier launch and are discarded. The check is skipped once
// this coordinator counts on from a round of its own. Such notes can then only come from a late agent that has never
// learned its launch's id, and must not cause the current launch's notes to be discarded.
bool JobMemory::on_round_opened(std::uint64_t generation, std::uint64_t fresh_launch) {
    const std::uint64_t previous = std::exchange(opened_generation_, generation);
    if (previous != 0 && generation >= previous) {
        return false;
    }
    is_settled_ = true;
    if (notes_.newest_generation() >= generation) {
        replace_launch(std::max(fresh_launch, launch_ + 1));
        return true;
    }
    launch_ = launch_ != 0 ? launch_ : fresh_launch;
    return false;
}

void JobMemory::replace_launch(std::uint64_t launch) {
    notes_ = {};
    launch_ = launch;
}

}  // namespace ddl::core
