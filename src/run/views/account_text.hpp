// Formats a job's account, the summary of its training time, lost time and failures, as a few lines of text. They are
// shown at the end of a job, in `ddlaunch status` and on the timeline.
//
// This code does no I/O. Control characters in node names are made harmless.
#pragma once

#include <map>
#include <string>
#include <vector>

#include "wire/finding.hpp"
#include "wire/job_account.hpp"

namespace ddl::run {

// Returns the lines "ran for 2h 10m in 4 rounds: 2h 05m of training (96 %)", "time lost: ..." and "failures by node:
// ...", followed by what the latest failures have in common. Lines with nothing to say are left out.
[[nodiscard]] std::vector<std::string> account_lines(const wire::JobAccount& account);

// Returns the time that each kind of finding has cost. Findings of one kind may overlap, so the most expensive counts.
[[nodiscard]] std::map<wire::FindingKind, Duration> lost_by_kind(const std::vector<wire::Finding>& findings);
// Returns a line such as "a slow rank has cost 48 % of the job's time (1m 02s)" for each kind of finding.
[[nodiscard]] std::vector<std::string> cost_lines(const std::vector<wire::Finding>& findings, Duration total);

}  // namespace ddl::run
