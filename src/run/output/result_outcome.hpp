// Reads from the text of a result file how a run has ended, for --requeue. This function does no I/O.
#pragma once

#include <string>

#include "core/requeue/requeue_policy.hpp"

namespace ddl::run {

// A node is suspected if the job's last `failure_limit` failures have begun there. A limit of 0 suspects no node. The
// outcome has no id if the text is no result.
[[nodiscard]] core::RunOutcome outcome_of_result(const std::string& text, int failure_limit);

}  // namespace ddl::run
