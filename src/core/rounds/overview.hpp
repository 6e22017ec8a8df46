// The job as its coordinator sees it, without asking anybody: who is there, and in which part.
//
// A pure function of the roster. core/live adds what only the nodes know.
#pragma once

#include <string>
#include <vector>

#include "base/ids.hpp"
#include "core/rounds/job_sizes.hpp"
#include "wire/job_status.hpp"

namespace ddl::core {

struct Job;
struct FormerPlace;

struct Overview {
    wire::JobStatus status;
    std::vector<PeerId> peers;  // of the first of status.nodes; the rest are gone
    bool can_hand_over = false;
    JobSizes sizes{};          // those that `resize` and `drain` may lead to
    std::string older_node{};  // a member that does not know `ddlaunch restart`; empty: all do
};

// `places`: of the current or last round.
[[nodiscard]] Overview overview_of(const Job& job, const std::vector<FormerPlace>& places, wire::JobState state);

}  // namespace ddl::core
