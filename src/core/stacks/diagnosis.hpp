// Decides which ranks hold up a running job, from their stack samples and the times of their sections.
//
// core/hangs/hang_judge.hpp decides whether the job hangs. Inquiries calls diagnose() once the nodes have answered a
// status request. The result is only shown to the user, and never fails a round. This code does no I/O.
#pragma once

#include "wire/job_status.hpp"

namespace ddl::core {

// `window` is how long the ranks were to be sampled, or zero if they were not sampled. A hang is reported only if it
// has lasted for most of the window.
[[nodiscard]] wire::Diagnosis diagnose(const wire::JobStatus& status, Duration window);

}  // namespace ddl::core
