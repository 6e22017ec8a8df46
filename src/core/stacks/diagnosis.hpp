// Decides which ranks hold up a running job, from their stack samples and the times of their sections.
//
// Whether the job hangs is left to core/hangs/hang_judge.hpp.
// Called by Inquiries once the nodes have answered. The result is only shown; it never fails a round. Pure.
#pragma once

#include "wire/job_status.hpp"

namespace ddl::core {

// `window`: how long the ranks were to be sampled; zero if they were not. A hang must have lasted for most of it.
[[nodiscard]] wire::Diagnosis diagnose(const wire::JobStatus& status, Duration window);

}  // namespace ddl::core
