// Builds the lines about resumes in a job's final report. They warn of a resume that differed from the run before it,
// and show how to go back to an earlier snapshot if the job keeps failing from the same one.
//
// run::Driver calls this function. It does no I/O.
#pragma once

#include <string>
#include <vector>

#include "base/message.hpp"
#include "plan/launch_plan.hpp"
#include "wire/job_note.hpp"

namespace ddl::run {

// Returns the report's lines, or none if there is nothing to say. `unseen` has the full warnings about differing
// resumes that this node has not printed yet; any other differing resume gets only a short reminder.
// `has_worker_failed` says that a worker's failure has ended the job.
[[nodiscard]] ReportLines resume_report(const std::vector<wire::ResumeNote>& resumes,
                                        const std::vector<UserMessage>& unseen, bool has_worker_failed,
                                        const plan::TypedCommand& command);

}  // namespace ddl::run
