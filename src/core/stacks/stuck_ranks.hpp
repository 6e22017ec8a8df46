// Names the ranks that the others wait for, from what the nodes have reported of a running job.
//
// It gathers the evidence for awaited_ranks(): sampled or inspected stacks, and the ranks' steps. It does no I/O.
#pragma once

#include <vector>

#include "core/stacks/awaited.hpp"
#include "wire/job_status.hpp"

namespace ddl::core {

using RankList = std::vector<const wire::RankStatus*>;

[[nodiscard]] RankList living_ranks(const wire::JobStatus& status);

// Whether the rank was waiting in more than half of its samples. The rank must have a profile.
[[nodiscard]] bool mostly_waits(const wire::RankStatus& rank);
// Whether the rank has a profile, and spends most of it waiting for its GPU.
[[nodiscard]] bool samples_wait_for_gpu(const wire::RankStatus& rank);

[[nodiscard]] Awaited stuck_ranks(const wire::JobStatus& status);

}  // namespace ddl::core
