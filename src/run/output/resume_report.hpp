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

// Returns no lines if there is nothing to say. A resume that differed gets only a reminder, unless its verdict is among
// `unseen`, which this node has not printed yet. `has_worker_failed` says that a worker's failure has ended the job.
[[nodiscard]] ReportLines resume_report(const std::vector<wire::ResumeNote>& resumes,
                                        const std::vector<UserMessage>& unseen, bool has_worker_failed,
                                        const plan::TypedCommand& command);

}  // namespace ddl::run
