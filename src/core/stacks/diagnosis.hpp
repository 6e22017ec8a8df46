// Decides which ranks hold up a running job, from their stack samples and the times of their sections.
//
// core/hangs/hang_judge.hpp decides whether the job hangs. Inquiries calls diagnose() once the nodes have answered a
// status request, and PaceCheck calls diagnose_pace(). The result never fails a round. This code does no I/O.
#pragma once

#include "wire/job_status.hpp"

namespace ddl::core {

// `window` is how long the ranks were to be sampled, or zero if they were not sampled. A hang is reported only if it
// has lasted for most of the window.
[[nodiscard]] wire::Diagnosis diagnose(const wire::JobStatus& status, Duration window);

// kLikely ignores that the samples may differ by chance, and accepts a smaller wait for the data loader.
enum class Certainty : std::uint8_t { kLikely, kSure };
// Returns only the verdicts kSlow and kLoading, or else none.
[[nodiscard]] wire::Diagnosis diagnose_pace(const wire::JobStatus& status, Duration window, Certainty certainty);
// Whether the samples say little about the steps, because a rank has none, or has often evaluated or paused.
[[nodiscard]] bool is_pace_hidden(const wire::JobStatus& status, Duration window);

}  // namespace ddl::core
