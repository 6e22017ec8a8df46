// What the closing lines of a job say about its resumes: those that differed, and the way back from a bad snapshot.
//
// Called by run::Driver. Pure.
#pragma once

#include <string>
#include <vector>

#include "base/message.hpp"
#include "plan/launch_plan.hpp"
#include "wire/job_note.hpp"

namespace ddl::run {

// Whole lines; empty: there is nothing to say. `has_worker_failed`: the job has ended because of a worker's failure.
[[nodiscard]] ReportLines resume_report(const std::vector<wire::ResumeNote>& resumes, bool has_worker_failed,
                                        const plan::TypedCommand& command);

}  // namespace ddl::run
