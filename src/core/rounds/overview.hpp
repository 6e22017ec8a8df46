// Builds the job's status from what the coordinator already knows: which nodes are connected, and the role of each.
//
// This is a pure function of the roster, and asks no node. core/live adds the facts that only the nodes know.
#pragma once

#include <vector>

#include "base/ids.hpp"
#include "core/rounds/job_sizes.hpp"
#include "wire/job_status.hpp"

namespace ddl::core {

struct Job;
struct FormerPlace;

struct Overview {
    wire::JobStatus status;
    // peers[i] is the peer of status.nodes[i]. Any further entries of status.nodes are nodes that have left.
    std::vector<PeerId> peers;
    bool can_hand_over = false;
    // The sizes to which `ddlaunch resize` and `ddlaunch drain` may change the job.
    JobSizes sizes{};
    // The number of nodes that have left, but still serve their parts of snapshots.
    std::size_t leavers = 0;
    // Whether so many voters are gone that they may have elected another coordinator.
    bool lacks_quorum = false;
};

// `places` lists the nodes of the current or last round, in the order of their group ranks.
[[nodiscard]] Overview overview_of(const Job& job, const std::vector<FormerPlace>& places, wire::JobState state);

}  // namespace ddl::core
