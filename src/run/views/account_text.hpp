// A job's account in a few lines for people: at the end of a job, in `ddlaunch status` and on the timeline.
//
// Pure. Node names come out as plain text.
#pragma once

#include <string>
#include <vector>

#include "wire/job_account.hpp"

namespace ddl::run {

// "ran for 2h 10m in 4 rounds: 2h 05m of training (96 %)", "time lost: ...", "failures by node: ...", and what the
// latest failures have in common.
[[nodiscard]] std::vector<std::string> account_lines(const wire::JobAccount& account);

}  // namespace ddl::run
