// The texts that explain how a job ended: same on every node, first cause first.
//
// Pure: values in, lines out, which base/message_layout.hpp renders. A launcher-stopped worker never appears. The hints
// come from hints.hpp.
#pragma once

#include <string>
#include <string_view>

#include "base/message.hpp"
#include "core/snapshots/saved_work.hpp"
#include "os/wall_clock.hpp"
#include "run/output/hints.hpp"
#include "wire/agent_message.hpp"
#include "wire/job_note.hpp"
#include "wire/job_status.hpp"

namespace ddl::run {

// Several lines for the console; the last one always says exit code and its reason:
//   "exit code 7: rank 3 on n1 failed"  /  "exit code 64: too few nodes joined …".
// `reported`: the exit status of this process, which --exit-code=class makes another number. `now`: when `over` was
// made, from which the deaths' ages count. `served_store`: MASTER_ADDR:MASTER_PORT if an agent listened there.
// `on_history`: the lines of earliest_failure() and of resume_report.hpp.
[[nodiscard]] ReportLines failure_report(const wire::JobOver& over, int reported, os::WallTime now = os::wall_now(),
                                         std::string_view served_store = {}, const ReportLines& on_history = {},
                                         const LocalProgram& local = {});

// Returns a line on the job's earliest failure if that differs from the last round's, which it may have caused.
[[nodiscard]] ReportLines earliest_failure(const wire::JobOver& over, const std::vector<wire::JobEvent>& history);

// Its lines on where the time went. Empty for a job of one round.
[[nodiscard]] ReportLines account_report(const wire::JobOver& over);

// Its lines on the time that findings have cost.
[[nodiscard]] ReportLines cost_report(const wire::JobOver& over, const std::vector<wire::Finding>& findings);

// Its last line alone.
[[nodiscard]] ReportLine verdict(const wire::JobOver& over, int reported);

// --result-file: one JSON object (documented in docs/reference/outputs.md). `past.store` is read as `served_store`.
[[nodiscard]] std::string result_json(const wire::JobOver& over, os::WallTime now = os::wall_now(),
                                      const wire::JobStatus& past = {}, bool by_coordinator = false,
                                      const std::vector<wire::ResumeNote>& resumes = {},
                                      const std::string& stopped_by = "", const core::SavedWork& work = {},
                                      const LocalProgram& local = {});

}  // namespace ddl::run
