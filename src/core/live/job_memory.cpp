#include "core/live/job_memory.hpp"

#include <algorithm>
#include <utility>

namespace ddl::core {

// A coordinator that has just started continues the latest launch that its nodes bring along.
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
        has_met_other_launch_ = true;
        return Verdict::kOtherLaunch;
    }
    replace_launch(launch);
    return Verdict::kReplaced;
}

// Within a launch, a round's generation exceeds that of all notes and marks. If it does not, the coordinator has begun
// to count anew, because the nodes that brought those knew nothing of their rounds. Once it counts on from
// a round of its own, such notes can only be those of a late agent of 0.5.0, and must not cost the launch its memory.
bool JobMemory::on_round_opened(std::uint64_t generation, std::uint64_t fresh_launch) {
    const std::uint64_t previous = std::exchange(opened_generation_, generation);
    if (previous != 0 && generation >= previous) {
        return false;
    }
    is_settled_ = true;
    if (std::max(notes_.newest_generation(), marks_.newest_generation()) >= generation) {
        replace_launch(std::max(fresh_launch, launch_ + 1));
        return true;
    }
    launch_ = launch_ != 0 ? launch_ : fresh_launch;
    return false;
}

void JobMemory::replace_launch(std::uint64_t launch) {
    notes_ = {};
    marks_ = {};
    launch_ = launch;
    has_met_other_launch_ = true;
}

}  // namespace ddl::core
